package jsonloss

import (
	"encoding"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// Package json does not export its view of a struct, so this file repeats its rules. FuzzTypes compares the two.

// A role is what JSON does with a field.
type role uint8

const (
	asMember   role = iota
	asFallback      // a map or jsontext.Value with the option embed, which has all members that no other field has
	unexported
	displaced // by another field with the same name, or by another fallback
)

// A field belongs to a struct, or to a struct that is embedded in it.
type field struct {
	reflect.StructField // Index is the path from the outer struct

	owner    reflect.Type
	role     role
	jsonName string
	isNamed  bool // the tag gives the name
	options  []string
	isExempt bool // the field, or a struct through which it is embedded, is not meant to be stored
	// pointerDepth is the length of the path to the last embedded pointer on the way to the field, or 0.
	pointerDepth int
}

func (f *field) has(option string) bool { return slices.Contains(f.options, option) }

// fieldsOf returns the fields of t in the order in which JSON writes them, without those that have the tag "-".
func fieldsOf(t reflect.Type) (fields []field) {
	type part struct {
		field
		isRepeated bool // JSON follows the embedded structs only in the first part of each type
	}
	seen := map[reflect.Type]bool{t: true}
	for parts := []part{{field: field{StructField: reflect.StructField{Type: t}}}}; len(parts) > 0; parts = parts[1:] {
		p := parts[0]
		for declared := range withoutPointer(p.Type).Fields() {
			if declared.Tag.Get("json") == "-" {
				continue
			}
			f := newField(p.field, declared)
			target := withoutPointer(f.Type)
			embedsStruct := f.Anonymous && target.Kind() == reflect.Struct
			isEmbedded := !f.isNamed && (embedsStruct || f.has("embed"))
			switch {
			case !f.IsExported() && (!embedsStruct || f.isNamed && hasMethods(target)):
				f.role = unexported
			case isEmbedded && target.Kind() == reflect.Struct && p.isRepeated:
				f.role = displaced
			case isEmbedded && target.Kind() == reflect.Struct:
				parts = append(parts, part{f, seen[target]})
				seen[target] = true
				continue
			case isEmbedded && canBeFallback(target):
				f.role, f.jsonName = asFallback, ""
			}
			fields = append(fields, f)
		}
	}
	markDisplaced(fields)
	slices.SortFunc(fields, func(a, b field) int { return slices.Compare(a.Index, b.Index) })
	return fields
}

func newField(outer field, declared reflect.StructField) field {
	f := field{StructField: declared, owner: withoutPointer(outer.Type), jsonName: declared.Name, pointerDepth: outer.pointerDepth}
	f.isExempt = outer.isExempt || isExempt(declared)
	f.Index = slices.Concat(outer.Index, declared.Index)
	if outer.Type.Kind() == reflect.Pointer {
		f.pointerDepth = len(outer.Index)
	}
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	if strings.ContainsAny(name, "\\'\"`") { // JSON takes the identifier with which such a name begins
		name = identifier(name)
		if strings.IndexFunc(name, unicode.IsNumber) == 0 {
			name = ""
		}
	}
	if name != "" {
		f.jsonName, f.isNamed = name, true
	}
	for option := range strings.SplitSeq(options, ",") {
		value := strings.TrimPrefix(option, "case:")
		f.options = append(f.options, option[:len(option)-len(value)]+identifier(value))
	}
	return f
}

// identifier returns the letters, digits and underscores with which a part of a tag begins. JSON ignores the rest.
func identifier(part string) string {
	return strings.TrimSuffix(part, strings.TrimLeftFunc(part, func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsNumber(r) }))
}

func canBeFallback(t reflect.Type) bool {
	return t == reflect.TypeFor[jsontext.Value]() || t.Kind() == reflect.Map && t.Key().Kind() == reflect.String && !hasMethods(t.Key())
}

// markDisplaced decides between fields with the same JSON name. The shallower field wins, and then the one whose tag gives the
// name. In a tie, JSON drops both.
func markDisplaced(fields []field) {
	rivals := make(map[string][]*field)
	for i := range fields {
		if f := &fields[i]; f.role == asMember || f.role == asFallback {
			rivals[f.jsonName] = append(rivals[f.jsonName], f)
		}
	}
	for _, group := range rivals {
		for _, f := range group {
			if slices.ContainsFunc(group, func(other *field) bool {
				return other != f && (len(other.Index) < len(f.Index) || len(other.Index) == len(f.Index) && (other.isNamed || !f.isNamed))
			}) {
				f.role = displaced
			}
		}
	}
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		return t.Elem()
	}
	return t
}

func marshalsItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[jsonv2.MarshalerTo]()) || t.Implements(reflect.TypeFor[jsonv2.Marshaler]()) ||
		t.Implements(reflect.TypeFor[encoding.TextAppender]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func unmarshalsItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[jsonv2.UnmarshalerFrom]()) || t.Implements(reflect.TypeFor[jsonv2.Unmarshaler]()) ||
		t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// hasMethods reports whether t or its pointer has a method that JSON calls.
func hasMethods(t reflect.Type) bool {
	return marshalsItself(reflect.PointerTo(t)) || unmarshalsItself(reflect.PointerTo(t))
}
