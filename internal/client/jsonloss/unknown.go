package jsonloss

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// An update has three texts: the stored one, the old one, which is what the type has seen of it, and the changed one. Members of the
// stored text that the type does not know are copied into the same object of the changed text. Members are the same if they have
// the same name. For elements, see lists.go.

var errCannotKeep = errors.New("the stored JSON has members that the type does not know, and the change hides where they belong, " +
	"as if it replaces an element of a list: add their fields to the type")

// KeepUnknown returns `changed` with the members of `stored` that t does not know. `stored` must have been decoded into t without
// an error, and `changed` must be the encoding of a t.
func KeepUnknown(t reflect.Type, stored, changed string) (string, error) {
	s := shapeOf(t)
	if c := (cursor{text: stored}); !c.mayHaveUnknown(s) {
		return changed, nil
	}
	old, err := recode(t, stored)
	if err != nil {
		return "", err
	}
	if old == stored {
		return changed, nil
	}
	f := finder{known: make(map[*node]bool)}
	storedTree, oldTree, changedTree := parse(stored), parse(old), parse(changed)
	x := f.find(s, storedTree, oldTree)
	if f.checkGuesses(t, storedTree, old) {
		x = f.find(s, storedTree, oldTree)
	}
	if x == nil {
		return changed, nil
	}
	m := merger{removed: make(map[string]bool), origins: make(map[*node]*node)}
	merged := m.merge(x, changedTree)
	if m.failed || m.hasMoved(oldTree, changedTree) {
		return "", errCannotKeep
	}
	want, _ := recode(t, changed)
	if got, _ := recode(t, merged); !isSame(got, want) { // the copied members must not undo the change
		return "", errCannotKeep
	}
	return merged, nil
}

// recode returns what t sees of a text.
func recode(t reflect.Type, text string) (string, error) {
	pointer := reflect.New(t).Interface()
	if err := Unmarshal(text, pointer); err != nil {
		return "", err
	}
	data, err := json.Marshal(pointer)
	return string(data), err
}

// isSame compares two encodings without regard to order, because a type can write a set in the order of a map.
func isSame(a, b string) bool {
	return a == b || len(a) == len(b) && parse(a).sorted() == parse(b).sorted()
}

func (n *node) sorted() string {
	if len(n.children) == 0 {
		return n.text
	}
	var parts []string
	for _, child := range n.children {
		parts = append(parts, child.label+child.sorted())
	}
	slices.Sort(parts)
	return n.with(parts)
}

// mayHaveUnknown is the short way for the usual value. If it returns false, it has moved behind the next value.
func (c *cursor) mayHaveUnknown(s *shape) bool {
	kind := c.next()
	switch {
	case s == nil, kind != '{' && kind != '[', s.kind == reflect.Invalid && !s.hasMethods:
		c.skip()
		return false
	case s.hasMethods:
		return true
	}
	n, expected := 0, 0
	for c.at++; c.more(); n++ {
		inner := s.element
		if kind == '{' {
			if i := c.member(s, expected); i >= 0 {
				inner, expected = s.members[i].shape, i+1
			} else if s.kind == reflect.Struct && !s.hasFallback {
				return true
			}
		}
		if c.mayHaveUnknown(inner) {
			return true
		}
	}
	return s.kind == reflect.Array && n > s.length
}

// extras are the unknown members in one object or array of the stored text.
type extras struct {
	stored, old *node // old is nil if the type omits the value
	name        string
	idName      string // see idNameOf
	isStruct    bool   // the type has the value itself and no pointer to it, so a change cannot remove it

	unknown []*node   // members, or the elements beyond the length of an array
	guessed bool      // see finder.guesses
	inner   []*extras // of the children that have some
}

type finder struct {
	// guesses are the members that a type with its own methods does not write back. It may still read them, as under an earlier name.
	guesses []*node
	known   map[*node]bool // the wrong guesses
}

// ownMethods is the shape of all values inside a type that has its own methods.
var ownMethods = &shape{hasMethods: true}

// find returns nil if the value has no unknown members.
func (f *finder) find(s *shape, stored, old *node) *extras {
	if s == nil || len(stored.children) == 0 || s.kind == reflect.Invalid && !s.hasMethods {
		return nil
	}
	if s.hasMethods && (old == nil || old.text[0] != stored.text[0] || stored.isArray() && len(old.children) != len(stored.children)) {
		return nil // the type converts the value into another form
	}
	x, seen := &extras{stored: stored, old: old, guessed: s.hasMethods}, old.byName()
	for n, child := range stored.children {
		name, inner, isStruct := child.name, s.element, false
		switch i := s.find(name); {
		case s.hasMethods:
			if seen[name] == nil {
				name = nameIn(old, name)
			}
			if seen[name] == nil && !f.known[child] {
				x.unknown, f.guesses = append(x.unknown, child), append(f.guesses, child)
			}
			inner = ownMethods
		case i >= 0:
			m := &s.members[i]
			name, inner = m.jsonName, m.shape
			isStruct = m.Type.Kind() == reflect.Struct && m.pointerDepth == 0 && !m.shape.hasMethods
		case s.kind == reflect.Struct && !s.hasFallback, s.kind == reflect.Array && n >= s.length:
			x.unknown, inner = append(x.unknown, child), nil
		}
		if y := f.find(inner, child, seen[name]); y != nil {
			y.name, y.isStruct = name, isStruct
			x.inner = append(x.inner, y)
			if s.hasMethods && stored.isArray() && child.identity(y.idName) != y.old.identity(y.idName) {
				x.old = nil // the type has changed the order of the list
			}
		}
	}
	if x.unknown == nil && x.inner == nil {
		return nil
	}
	x.idName = idNameOf(s, old)
	return x
}

// nameIn returns the name as an object spells it, or unchanged if the object lacks it.
func nameIn(object *node, name string) string {
	if i := slices.IndexFunc(object.children, func(child *node) bool { return strings.EqualFold(child.name, name) }); i >= 0 {
		return object.children[i].name
	}
	return name
}

// checkGuesses reports whether some guesses are wrong, because t sees something else without these members.
func (f *finder) checkGuesses(t reflect.Type, stored *node, old string) bool {
	if f.guesses == nil {
		return false
	}
	// A member that becomes the key of a map is read, even if the type does not write it back. One attempt finds all of these.
	if keys := mapKeys(t, stored.text); len(keys) > 0 {
		if others := mapKeys(t, stored.without(setOf(f.guesses))); others != nil {
			for _, guess := range f.guesses {
				if keys[guess.name] > others[guess.name] {
					f.known[guess] = true
				}
			}
		}
	}
	areRead := func(members []*node) bool {
		text, err := recode(t, stored.without(setOf(members)))
		return err != nil || !isSame(text, old)
	}
	rest := slices.DeleteFunc(f.guesses, func(guess *node) bool { return f.known[guess] })
	if len(rest) > 0 && areRead(rest) {
		// Members with one name are tried together, so that a long list needs no attempt for each element.
		byName := make(map[string][]*node)
		for _, guess := range rest {
			byName[guess.name] = append(byName[guess.name], guess)
		}
		for _, members := range byName {
			if areRead(members) {
				maps.Copy(f.known, setOf(members))
			}
		}
	}
	return len(f.known) > 0
}

func setOf(nodes []*node) map[*node]bool {
	set := make(map[*node]bool, len(nodes))
	for _, n := range nodes {
		set[n] = true
	}
	return set
}

// mapKeys counts the keys of all maps in the value that t makes of a text. It returns nil if t cannot read the text.
func mapKeys(t reflect.Type, text string) map[string]int {
	pointer := reflect.New(t)
	if Unmarshal(text, pointer.Interface()) != nil {
		return nil
	}
	type reference struct {
		reflect.Type
		address uintptr
	}
	counts, seen := make(map[string]int), make(map[reference]bool)
	var visit func(reflect.Value)
	visit = func(v reflect.Value) {
		if kind := v.Kind(); kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice { // a method can build a cycle
			r := reference{v.Type(), v.Pointer()}
			if seen[r] {
				return
			}
			seen[r] = true
		}
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			if v.CanInterface() { // an unexported one can lead to what other goroutines change, such as a registry
				visit(v.Elem())
			}
		case reflect.Struct:
			for i := range v.NumField() {
				visit(v.Field(i))
			}
		case reflect.Slice, reflect.Array:
			for i := range v.Len() {
				visit(v.Index(i))
			}
		case reflect.Map:
			for key, value := range v.Seq2() {
				counts[fmt.Sprint(key)]++
				visit(value)
			}
		}
	}
	visit(pointer)
	return counts
}

func (n *node) without(dropped map[*node]bool) string {
	if len(n.children) == 0 {
		return n.text
	}
	var parts []string
	for _, child := range n.children {
		if !dropped[child] {
			parts = append(parts, child.label+child.without(dropped))
		}
	}
	return n.with(parts)
}

// A merger copies extras into the changed text.
type merger struct {
	failed bool
	// removed has the old texts of the values with extras that have left their place. It is true for those with an identity.
	removed map[string]bool
	origins map[*node]*node // the old element for a changed one
}

func (m *merger) merge(x *extras, changed *node) string {
	switch {
	case x == nil:
		return changed.text
	case x.stored.isObject() && changed.isObject():
		return m.mergeObject(x, changed)
	case x.stored.isArray() && changed.isArray():
		return m.mergeList(x, changed)
	default:
		m.remove(x)
		return changed.text
	}
}

func (m *merger) mergeObject(x *extras, changed *node) string {
	if id := x.old.identity(x.idName); id != "" && id != changed.identity(x.idName) {
		m.removed[x.old.text] = true // this is an edit, unless the old object appears elsewhere
	}
	inner, names := make(map[string]*extras), changed.byName()
	for _, y := range x.inner {
		m.failed = m.failed || inner[y.name] != nil // the stored object has a name twice
		inner[y.name] = y
	}
	var parts []string
	for _, child := range changed.children {
		parts = append(parts, child.label+m.merge(inner[child.name], child))
	}
	for _, y := range x.inner {
		switch {
		case names[y.name] != nil:
		case y.isStruct: // omitzero has left it out
			if text := m.mergeObject(y, &node{text: "{}"}); text != "{}" {
				parts = append(parts, y.stored.label+text)
			}
		case y.old == nil: // the type spells this key of a map differently
			m.failed = true
		default:
			m.remove(y)
		}
	}
	for _, child := range x.unknown {
		if !x.guessed || names[nameIn(changed, child.name)] == nil { // otherwise the type had only omitted it
			parts = append(parts, child.label+child.text)
		}
	}
	return changed.with(parts)
}

func (m *merger) remove(x *extras) {
	if x.old != nil {
		m.removed[x.old.text] = x.old.identity(x.idName) != ""
	}
	for _, y := range x.inner {
		m.remove(y)
	}
}

// hasMoved reports whether a removed value appears in a new place, as under another key or in another list. Without an
// identity, it does not count in the place of another value, which an edit may have made equal to it.
func (m *merger) hasMoved(old, changed *node) bool {
	old = cmp.Or(m.origins[changed], old)
	if len(m.removed) == 0 || len(changed.children) == 0 || old != nil && old.text == changed.text {
		return false
	}
	if old != nil && old.text[0] != changed.text[0] {
		old = nil
	}
	if hasIdentity, isRemoved := m.removed[changed.text]; isRemoved && (old == nil || hasIdentity) {
		return true
	}
	before, key := old.byName(), func(n *node) string { return n.name }
	if old.isArray() {
		key = func(n *node) string { return n.text }
		clear(before)
		for _, element := range old.children {
			before[element.text] = element
		}
	}
	return slices.ContainsFunc(changed.children, func(child *node) bool { return m.hasMoved(before[key(child)], child) })
}
