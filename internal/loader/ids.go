package loader

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"time"
)

// ErrChangedID fails a query whose ID has got another key since its call returned. It concerns no other caller of that key.
var ErrChangedID = errors.New("an ID has changed after its call of Get, so it has another key now: pass IDs that point to nothing that changes")

// IsPlain reports whether values of type t point to no memory, as integers and the bytes of a UUID do.
func IsPlain(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return IsPlain(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if !IsPlain(field.Type) {
				return false
			}
		}
		return true
	default:
		return t.Kind() <= reflect.Complex128
	}
}

// CloneStrings replaces all strings in an ID with copies. Frameworks such as Fiber hand out strings that point into a buffer,
// which the next request overwrites. It reports whether the ID has a pointer, whose copy would be another ID.
func CloneStrings[ID any](id *ID) (hasPointer bool) { return cloneStrings(reflect.ValueOf(id).Elem()) }

// cloneStrings needs a value that can be set.
func cloneStrings(v reflect.Value) (hasPointer bool) {
	if isImmutable(v) {
		return false
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Clone(v.String()))
	case reflect.Array:
		if !IsPlain(v.Type()) {
			for i := range v.Len() {
				hasPointer = cloneStrings(v.Index(i)) || hasPointer
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Field(i)
			field = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem() // or an unexported field could not be set
			hasPointer = cloneStrings(field) || hasPointer
		}
	case reflect.Interface:
		if !v.IsNil() {
			content := reflect.New(v.Elem().Type()).Elem()
			content.Set(v.Elem())
			hasPointer = cloneStrings(content)
			v.Set(content)
		}
	default:
		hasPointer = !IsPlain(v.Type()) && !v.IsZero()
	}
	return hasPointer
}

// isImmutable knows the pointers that hide in IP addresses and local times. What they point to never changes, so they do not count.
// Any other time zone keeps its name without a copy, which can be in the buffer of a request.
func isImmutable(v reflect.Value) bool {
	return v.Type() == reflect.TypeFor[netip.Addr]() || v.Equal(reflect.ValueOf(time.Local))
}
