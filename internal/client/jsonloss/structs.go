package jsonloss

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A field belongs to a struct, or to a struct that is embedded in it.
type field struct {
	reflect.StructField // Index is the path from the outer struct

	owner    reflect.Type
	jsonName string // "" if JSON cannot see the field
	isNamed  bool   // the tag gives the name
	isQuoted bool   // the tag has the option "string"
}

func (c compiler) checkStruct(t reflect.Type, m mode) check {
	type step struct {
		index []int
		check check
	}
	var steps []step
	fields := fieldsOf(t, nil, nil)
	for i, f := range fields {
		var ofField check
		switch {
		case m == decoded && f.jsonName == "":
		case m == decoded:
			ofField = c.check(f.Type, m)
		case f.jsonName == "":
			ofField = f.refuseData("is not exported: export it")
		case isHidden(fields, i):
			ofField = f.refuseData("has the JSON name of another field: rename it")
		case f.isQuoted:
			ofField = c.check(f.Type, m&^untyped)
		default:
			ofField = c.check(f.Type, m)
		}
		if ofField != nil {
			steps = append(steps, step{f.Index, ofField})
		}
	}
	if steps == nil {
		return nil
	}
	return func(v reflect.Value) error {
		for _, s := range steps {
			value, err := v.FieldByIndexErr(s.index)
			if err != nil { // an embedded pointer is nil
				continue
			}
			if err := s.check(value); err != nil {
				return err
			}
		}
		return nil
	}
}

// fieldsOf returns the fields of t that can have data, with those of embedded structs as package json sees them. `index` is
// the path to t, which leads through the structs in `outer`.
func fieldsOf(t reflect.Type, index []int, outer []reflect.Type) (fields []field) {
	outer = append(slices.Clip(outer), t)
	for declared := range t.Fields() {
		if isExempt(t, declared) {
			continue
		}
		f := field{StructField: declared, owner: t}
		f.Index = slices.Concat(index, f.Index)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		target := withoutPointer(f.Type)
		embedsStruct := f.Anonymous && target.Kind() == reflect.Struct
		switch {
		case embedsStruct && name == "" && slices.Contains(outer, target): // JSON visits each embedded type once
		case embedsStruct && name == "":
			fields = append(fields, fieldsOf(target, f.Index, outer)...)
			continue
		case embedsStruct, f.IsExported():
			f.jsonName, f.isNamed = cmp.Or(name, f.Name), name != ""
			f.isQuoted = slices.Contains(strings.Split(options, ","), "string")
		}
		fields = append(fields, f)
	}
	return fields
}

// isHidden reports whether another field with the same JSON name displaces field i. The shallower field wins, and then the one
// whose tag gives the name. In a tie, JSON drops both.
func isHidden(fields []field, i int) bool {
	f := fields[i]
	for k, other := range fields {
		if k == i || other.jsonName != f.jsonName {
			continue
		}
		if len(other.Index) < len(f.Index) || (len(other.Index) == len(f.Index) && (other.isNamed || !f.isNamed)) {
			return true
		}
	}
	return false
}

// isExempt reports whether a field is not meant to be stored.
func isExempt(owner reflect.Type, f reflect.StructField) bool {
	if f.Tag.Get("json") == "-" || f.Name == "_" || isLock(withoutPointer(f.Type)) {
		return true
	}
	// The generator of protobuf adds these fields to each message. Its opaque API keeps real data in other unexported fields.
	_, isMessage := reflect.PointerTo(owner).MethodByName("ProtoReflect")
	return isMessage && (f.Name == "state" || f.Name == "sizeCache" || f.Name == "unknownFields")
}

// isLock reports whether t only coordinates goroutines. No check reads such a value, because it can change at any time.
func isLock(t reflect.Type) bool {
	if t.PkgPath() == "sync" {
		return t != reflect.TypeFor[sync.Map]()
	}
	if t.Kind() != reflect.Struct || t.NumField() == 0 {
		return false
	}
	for f := range t.Fields() {
		if !isLock(f.Type) {
			return false
		}
	}
	return true
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// refuseData returns the check for a field that JSON drops.
func (f field) refuseData(reason string) check {
	err := f.dropped(reason)
	return func(v reflect.Value) error { return errorIf(hasData(v), err) }
}

func (f field) dropped(reason string) error {
	return &Error{fmt.Sprintf("the field %s of %v %s, or give it the tag `json:\"-\"` if it may be lost", f.Name, f.owner, reason)}
}

func hasData(v reflect.Value) bool {
	if kind := v.Kind(); kind == reflect.Slice || kind == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// checkSiblingsOfMarshaler returns the check for a struct that embeds a type such as time.Time. The struct inherits the method
// that encodes only this field. Reflection cannot tell whether the struct has replaced that method, so the check tries it.
func checkSiblingsOfMarshaler(t reflect.Type) check {
	if t.Kind() != reflect.Struct {
		return nil
	}
	var siblings []field
	embedsMarshaler := false
	for f := range t.Fields() {
		if f.Anonymous && marshalsItself(reflect.PointerTo(withoutPointer(f.Type))) {
			embedsMarshaler = true
		} else if !isExempt(t, f) {
			siblings = append(siblings, field{StructField: f, owner: t})
		}
	}
	if !embedsMarshaler || siblings == nil {
		return nil
	}
	return func(v reflect.Value) error {
		decoded, ok := roundTrip(v)
		for _, f := range siblings {
			if ok && hasData(v.FieldByIndex(f.Index)) && !hasData(decoded.FieldByIndex(f.Index)) {
				return f.dropped("is left out, because an embedded field has a method that encodes it: give that field a name")
			}
		}
		return nil
	}
}

// roundTrip returns what JSON makes of v. A failure is left to the codec, which reports it when it decodes the value.
func roundTrip(v reflect.Value) (decoded reflect.Value, ok bool) {
	defer func() { _ = recover() }() // the method of an embedded pointer gets a nil receiver
	pointer := reflect.New(v.Type())
	return pointer.Elem(), json.Unmarshal(marshal(v), pointer.Interface()) == nil
}
