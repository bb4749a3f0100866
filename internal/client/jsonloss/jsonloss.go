// Package jsonloss keeps package encoding/json from dropping or changing data without an error.
//
//	[Marshal]      refuses a value that would not come back
//	[Unmarshal]    refuses a text that would be changed
//	[FindMissing]  notices a text from a type with fewer fields
//	[KeepUnknown]  keeps the members of a text from a type with more fields
//
// Each type is compiled once. The check of Marshal visits only the parts of a value that can lose something, so most types
// cost a map lookup.
package jsonloss

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"strconv"
	"sync"
	"unsafe"
)

// An Error says what JSON would change. It names types and fields, but quotes no data.
type Error struct{ what string }

func (e *Error) Error() string { return "JSON would change the value: " + e.what }

var (
	errBinaryString = &Error{"a string is not valid UTF-8: keep binary data in a []byte"}
	errUntypedBytes = &Error{"a []byte in an interface comes back as a string in base64: use a string, or a field of the type []byte"}
	errLargeInteger = &Error{"an integer beyond 2^53 in an interface comes back as a rounded float64: give it an integer type"}
)

// options give the bytes of package encoding/json, but do not replace invalid UTF-8 with U+FFFD.
var options = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))

// withoutRawJSON hides the results of MarshalJSON, as of a json.RawMessage. Package json copies them with their invalid text.
var withoutRawJSON = jsonv2.WithMarshalers(jsonv2.MarshalFunc(func(json.Marshaler) ([]byte, error) { return []byte(`""`), nil }))

// Marshal is json.Marshal, but returns an [*Error] if the value behind the pointer would not come back.
func Marshal(pointer any) (string, error) {
	data, err := jsonv2.Marshal(pointer, options)
	if err != nil {
		if data, err = json.Marshal(pointer); err != nil { // the error for invalid UTF-8 is not exported
			return "", err
		}
		if _, err := jsonv2.Marshal(pointer, options, withoutRawJSON); err != nil {
			return "", errBinaryString
		}
	}
	if err := typed.find(reflect.ValueOf(pointer).Elem()); err != nil { // the encoder has proved that there is no cycle
		return "", err
	}
	return unsafe.String(unsafe.SliceData(data), len(data)), nil // nothing else has these bytes
}

// A mode says how a value is decoded.
type mode uint8

const (
	typed   mode = iota
	untyped      // the value is inside an empty interface, so its numbers are decoded as float64
	modes
)

// A check looks at the values of one type. It is nil if they cannot lose anything.
type check func(reflect.Value) error

func (c check) run(v reflect.Value) error {
	if c == nil {
		return nil
	}
	return c(v)
}

var checks [modes]sync.Map // from reflect.Type to check

func (m mode) find(v reflect.Value) error {
	c, ok := checks[m].Load(v.Type())
	if !ok {
		c = compiler{}.check(v.Type(), m)
		checks[m].Store(v.Type(), c)
	}
	return c.(check).run(v)
}

// findInAny is a short way for the usual contents of an empty interface. Reflection would allocate for each entry of a map.
func findInAny(value any) error {
	switch value := value.(type) {
	case nil, bool, float64, string:
	case []any:
		for _, element := range value {
			if err := findInAny(element); err != nil {
				return err
			}
		}
	case map[string]any:
		for _, element := range value {
			if err := findInAny(element); err != nil {
				return err
			}
		}
	default:
		return untyped.find(reflect.ValueOf(value))
	}
	return nil
}

func errorIf(condition bool, err error) error {
	if condition {
		return err
	}
	return nil
}

// A compiler has the checks that are finished or under way, because a type can contain itself.
type compiler map[typeInMode]*check

type typeInMode struct {
	reflect.Type
	mode
}

func (c compiler) check(t reflect.Type, m mode) check {
	if known := c[typeInMode{t, m}]; known != nil {
		return *known
	}
	result := new(check)
	*result = func(v reflect.Value) error { return result.run(v) } // for the uses of t within t; they run after the next assignment
	c[typeInMode{t, m}] = result
	*result = c.compile(t, m)
	return *result
}

func (c compiler) compile(t reflect.Type, m mode) check {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer, kind == reflect.Interface:
		return c.byKind(t, m)
	case marshalsItself(t), t == reflect.TypeFor[json.Number]():
		return checkMarshaler(t, m)
	case marshalsItself(reflect.PointerTo(t)): // package json cannot call that method for the element of a map, for example
		own, plain := checkMarshaler(t, m), c.byKind(t, m)
		if own == nil && plain == nil {
			return nil
		}
		return func(v reflect.Value) error {
			if v.CanAddr() {
				return own.run(v)
			}
			return plain.run(v)
		}
	default:
		return c.byKind(t, m)
	}
}

// maxExact is the end of the range in which a float64 has every integer.
const maxExact = 1 << 53

func (c compiler) byKind(t reflect.Type, m mode) check {
	switch t.Kind() {
	case reflect.Int, reflect.Int64:
		if m == untyped {
			return func(v reflect.Value) error {
				return errorIf(v.Int() > maxExact || v.Int() < -maxExact, errLargeInteger)
			}
		}
	case reflect.Uint, reflect.Uint64, reflect.Uintptr:
		if m == untyped {
			return func(v reflect.Value) error { return errorIf(v.Uint() > maxExact, errLargeInteger) }
		}
	case reflect.Interface:
		if t.NumMethod() == 0 {
			return func(v reflect.Value) error { return findInAny(v.Interface()) }
		}
		return checkTarget(m.find) // only an UnmarshalJSON can decode it, which knows the types
	case reflect.Pointer:
		return checkTarget(c.check(t.Elem(), m))
	case reflect.Slice, reflect.Array:
		if m == untyped && t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
			return func(v reflect.Value) error { return errorIf(v.Len() > 0, errUntypedBytes) }
		}
		return checkElements(c.check(t.Elem(), m))
	case reflect.Map:
		return c.checkMap(t, m)
	case reflect.Struct:
		return c.checkStruct(t, m)
	}
	return nil
}

func checkTarget(target check) check {
	if target == nil {
		return nil
	}
	return func(v reflect.Value) error {
		if v.IsNil() {
			return nil
		}
		return target(v.Elem())
	}
}

func checkElements(element check) check {
	if element == nil {
		return nil
	}
	return func(v reflect.Value) error {
		for i := range v.Len() {
			if err := element(v.Index(i)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (c compiler) checkMap(t reflect.Type, m mode) check {
	if t == reflect.TypeFor[map[string]any]() {
		return func(v reflect.Value) error { return findInAny(v.Interface()) }
	}
	element := c.check(t.Elem(), m)
	if element == nil {
		return nil
	}
	return func(v reflect.Value) error {
		for entry := v.MapRange(); entry.Next(); {
			if err := element(entry.Value()); err != nil {
				return err
			}
		}
		return nil
	}
}

// checkMarshaler returns the check for a type that chooses its own encoding. It trusts that choice, with two exceptions: the
// method may belong to an embedded field, and no method decodes a number inside an empty interface.
func checkMarshaler(t reflect.Type, m mode) check {
	siblings := checkSiblingsOfMarshaler(t)
	if m == typed {
		return siblings
	}
	return func(v reflect.Value) error {
		text := string(marshal(v))
		n, err := strconv.ParseInt(text, 10, 64)
		if n > maxExact || n < -maxExact || errors.Is(err, strconv.ErrRange) {
			return errLargeInteger
		}
		return siblings.run(v)
	}
}

// marshal encodes a part of a value once more. It returns nil if that fails.
func marshal(v reflect.Value) []byte {
	if v.CanAddr() {
		v = v.Addr()
	}
	if !v.CanInterface() {
		return nil
	}
	encoded, _ := json.Marshal(v.Interface())
	return encoded
}
