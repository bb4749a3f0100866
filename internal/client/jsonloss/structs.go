package jsonloss

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
	"sync"
)

func (c compiler) checkStruct(t reflect.Type, m mode) check {
	type step struct {
		index []int
		check check
	}
	var steps []step
	for _, f := range fieldsOf(t) {
		var ofField check
		switch {
		case f.role == asFallback:
			ofField = f.checkFallback(t, c.check(f.Type, m))
		case f.isExempt, f.role == unexported && isLeftOut(f.owner, f.StructField):
		case f.role == unexported:
			ofField = f.refuseData("is not exported: export it")
		case f.role == displaced:
			ofField = f.refuseData("has the JSON name of another field: rename it")
		case f.has("string") && isNumber(withoutPointer(f.Type)):
			ofField = c.check(f.Type, typed)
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

func isNumber(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return zero.CanInt() || zero.CanUint() || t == reflect.TypeFor[json.Number]()
}

// checkFallback adds to the check of a fallback that none of its members would be read into another field of t.
func (f field) checkFallback(t reflect.Type, values check) check {
	err := f.dropped("has a member with the JSON name of another field: remove that member")
	return func(v reflect.Value) error {
		var names []string
		switch target := reflect.Indirect(v); target.Kind() {
		case reflect.Map:
			for _, key := range target.MapKeys() {
				names = append(names, key.String())
			}
		case reflect.Slice:
			if raw := jsontext.Value(target.Bytes()); raw.Kind() == '{' {
				for _, member := range parse(string(raw)).children {
					names = append(names, member.name)
				}
			}
		}
		s := shapeOf(t)
		if slices.ContainsFunc(names, func(name string) bool { return s.find(name) >= 0 }) {
			return err
		}
		return values.run(v)
	}
}

// isExempt reports whether a field is not meant to be stored.
func isExempt(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || f.Name == "_" || isLock(withoutPointer(f.Type))
}

// isLeftOut reports whether the author of a struct has chosen what JSON stores of it, and has not chosen this unexported field.
func isLeftOut(owner reflect.Type, f reflect.StructField) bool {
	if f.IsExported() || hasTag(f) {
		return false
	}
	if slices.ContainsFunc(slices.Collect(owner.Fields()), hasTag) {
		return true
	}
	// A protobuf message without fields, such as Empty, has no tag. Nor has one of the opaque API, whose other fields have real data.
	_, isMessage := reflect.PointerTo(owner).MethodByName("ProtoReflect")
	return isMessage && (f.Name == "state" || f.Name == "sizeCache" || f.Name == "unknownFields")
}

func hasTag(f reflect.StructField) bool {
	_, ok := f.Tag.Lookup("json")
	return ok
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
	fields := fieldsBesideMarshaler(t, nil, nil)
	if len(fields) < 2 {
		return nil
	}
	return func(v reflect.Value) error {
		decoded, ok := roundTrip(v)
		for _, f := range fields {
			if ok && f.hasDataIn(v) && !f.hasDataIn(decoded) && f.isBesideEncoder(v) {
				return f.dropped("is left out, because an embedded field has a method that encodes it: give that field a name")
			}
		}
		return nil
	}
}

// fieldsBesideMarshaler returns the fields of t, if it embeds a type that encodes itself. That type may have inherited its method
// too. `index` is the path to t, which leads through the structs in `outer`.
func fieldsBesideMarshaler(t reflect.Type, index []int, outer []reflect.Type) (fields []field) {
	if t.Kind() != reflect.Struct || slices.Contains(outer, t) {
		return nil
	}
	embedsMarshaler := false
	for f := range t.Fields() {
		f.Index = slices.Concat(index, f.Index)
		var inner []field
		switch target := withoutPointer(f.Type); {
		case f.Anonymous && (marshalsItself(target) || marshalsItself(reflect.PointerTo(target))):
			embedsMarshaler = true
			inner = fieldsBesideMarshaler(target, f.Index, append(slices.Clip(outer), t))
		case isExempt(f), !f.Anonymous && isLeftOut(t, f):
			continue
		}
		if inner == nil {
			inner = []field{{StructField: f, owner: t}}
		}
		fields = append(fields, inner...)
	}
	if !embedsMarshaler {
		return nil
	}
	return fields
}

// isBesideEncoder reports whether the text of `outer` is that of a field which is embedded beside f. Otherwise `outer` has a
// method of its own, which has chosen to leave f out.
func (f field) isBesideEncoder(outer reflect.Value) bool {
	copied := reflect.New(outer.Type()).Elem()
	copied.Set(outer)
	owner, text := reflect.Indirect(copied.FieldByIndex(f.Index[:len(f.Index)-1])), string(marshal(outer))
	for sibling, v := range owner.Fields() {
		// NewAt gives access to a field whose type is not exported.
		if sibling.Anonymous && sibling.Name != f.Name && isSame(text, string(marshal(reflect.NewAt(v.Type(), v.Addr().UnsafePointer())))) {
			return true
		}
	}
	return false
}

func (f field) hasDataIn(outer reflect.Value) bool {
	v, err := outer.FieldByIndexErr(f.Index)
	return err == nil && hasData(v)
}

// roundTrip returns what JSON makes of v. A failure is left to the codec, which reports it when it decodes the value.
func roundTrip(v reflect.Value) (decoded reflect.Value, ok bool) {
	defer func() { _ = recover() }() // the method of an embedded pointer gets a nil receiver
	pointer := reflect.New(v.Type())
	return pointer.Elem(), json.Unmarshal(marshal(v), pointer.Interface()) == nil
}
