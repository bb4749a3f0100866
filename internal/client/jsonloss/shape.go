package jsonloss

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// A shape describes the JSON text of a type. A pointer has the shape of its target.
type shape struct {
	// kind is Struct, Map, Slice or Array. It is Invalid for a type without members, and for one that both reads and writes itself.
	kind       reflect.Kind
	hasMethods bool // it reads or writes itself, so only trying can show which members the type knows

	readsItself, writesItself, isInterface bool

	element            *shape // of a map, slice or array, or of the fallback of a struct
	length             int    // of an array
	elementIsNeverNull bool

	members     []member // in the order in which JSON writes them
	byName      map[string]int
	hasFallback bool

	// These also cover all that the type contains.
	hasInterface, hasNamedInterface, hasStruct bool
	exposesText                                bool // a method of the user can get a part of the text, and might change it
}

// A member is a field that JSON reads and writes.
type member struct {
	field
	shape       *shape
	prefix      string // the name with its quotes and colon
	isOptional  bool   // an option can make JSON omit it
	isNeverNull bool
}

var shapes sync.Map // from reflect.Type to *shape

func shapeOf(t reflect.Type) *shape {
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	all := make(shapeCompiler)
	s := all.shape(t)
	for changed := true; changed; { // more than one pass, because a type can contain itself
		changed = false
		for _, outer := range all {
			changed = outer.inherit(outer.element) || changed
			for _, m := range outer.members {
				changed = outer.inherit(m.shape) || changed
			}
		}
	}
	shapes.Store(t, s)
	return s
}

func (s *shape) inherit(inner *shape) (changed bool) {
	if inner == nil {
		return false
	}
	changed = inner.hasInterface && !s.hasInterface || inner.hasNamedInterface && !s.hasNamedInterface || inner.hasStruct && !s.hasStruct
	changed = changed || inner.exposesText && !s.exposesText
	s.exposesText = s.exposesText || inner.exposesText
	s.hasNamedInterface = s.hasNamedInterface || inner.hasNamedInterface
	s.hasInterface, s.hasStruct = s.hasInterface || inner.hasInterface, s.hasStruct || inner.hasStruct
	return changed
}

// A shapeCompiler has the shapes that are finished or under way.
type shapeCompiler map[reflect.Type]*shape

func (c shapeCompiler) shape(t reflect.Type) *shape {
	for seen := make(map[reflect.Type]bool); t.Kind() == reflect.Pointer && !seen[t]; t = t.Elem() {
		seen[t] = true // a pointer type can be its own target
	}
	if known := c[t]; known != nil {
		return known
	}
	s := new(shape)
	c[t] = s
	s.readsItself, s.writesItself = unmarshalsItself(reflect.PointerTo(t)), marshalsItself(reflect.PointerTo(t))
	s.hasMethods = s.readsItself || s.writesItself
	s.exposesText = exposesText(t)
	switch kind := t.Kind(); {
	case kind == reflect.Interface:
		s.isInterface, s.hasInterface, s.hasNamedInterface = true, true, t.Name() != ""
	case s.readsItself && s.writesItself:
		s.hasInterface = reflect.PointerTo(t).Implements(reflect.TypeFor[jsonv2.UnmarshalerFrom]()) // that method passes the options on
	case kind == reflect.Struct:
		s.kind, s.hasStruct = kind, true
		c.addMembers(s, t)
	case kind == reflect.Array:
		s.kind, s.element, s.length = kind, c.shape(t.Elem()), t.Len()
	case kind == reflect.Map, kind == reflect.Slice:
		s.kind, s.element = kind, c.shape(t.Elem())
	}
	s.elementIsNeverNull = s.element != nil && s.kind != reflect.Struct && isNeverNull(t.Elem())
	return s
}

// exposesText does not look at the members and elements of t.
func exposesText(t reflect.Type) bool {
	if t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[jsontext.Value]() {
		return false
	}
	return t.Kind() == reflect.Interface || unmarshalsItself(reflect.PointerTo(t)) || (t.Kind() == reflect.Map && exposesText(withoutPointer(t.Key())))
}

func isNeverNull(t reflect.Type) bool {
	canBeNil := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Map, reflect.Slice}, t.Kind())
	return !canBeNil && !marshalsItself(reflect.PointerTo(t))
}

func (c shapeCompiler) addMembers(s *shape, t reflect.Type) {
	s.byName = make(map[string]int)
	for _, f := range fieldsOf(t) {
		switch f.role {
		case asMember:
			isNeverEmpty := f.Type.Kind() == reflect.Struct || f.Type.Kind() == reflect.Array && f.Type.Len() > 0
			s.byName[f.jsonName] = len(s.members)
			s.members = append(s.members, member{f, c.shape(f.Type), `"` + f.jsonName + `":`, f.has("omitzero") || f.has("omitempty") && !isNeverEmpty, isNeverNull(f.Type)})
		case asFallback:
			s.hasFallback = true
			if target := withoutPointer(f.Type); target.Kind() == reflect.Map {
				s.element, s.exposesText = c.shape(target.Elem()), s.exposesText || exposesText(target)
			}
		}
	}
}

// find returns the position of the member that JSON reads a name into, or -1. A name that differs only in case fits too.
func (s *shape) find(name string) int {
	if i, ok := s.byName[name]; ok {
		return i
	}
	found := -1
	for i := range s.members {
		m := &s.members[i]
		if strings.EqualFold(name, m.jsonName) && !m.has("case:strict") && (found < 0 || len(m.Index) < len(s.members[found].Index)) {
			found = i
		}
	}
	return found
}
