package batch

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A hashLayout says which fields of a struct are the fields of a hash.
type hashLayout struct {
	fields   []hashField
	names    []any        // of the fields, as arguments of a command
	embedded []fieldRange // the embedded structs that have fields of the hash

	unreadable, unwritable error // why HMGetAs and HSetAs refuse the type
}

type hashField struct {
	name      string
	path      []int // as for reflect.Value.FieldByIndex
	omitEmpty bool
	format    formatter
}

// A fieldRange is an embedded struct, and the positions of its own fields in a hashLayout.
type fieldRange struct {
	path     []int
	from, to int
}

// A formatter returns the text of an addressable value.
type formatter func(reflect.Value) (string, error)

// errNull is the error of a formatter for a zero value whose text its own type does not read, such as "null" for a nullable UUID.
var errNull = errors.New("null")

// maxHashFields keeps the arguments of HSET below the 8,000 that a script can pass to a command.
const maxHashFields = 3000

var hashLayouts sync.Map // by reflect.Type

func layoutOf(t reflect.Type) *hashLayout {
	if known, ok := hashLayouts.Load(t); ok {
		return known.(*hashLayout)
	}
	l := new(hashLayout)
	if t.Kind() != reflect.Struct {
		l.unreadable = errors.New("want a struct")
	} else if l.addLevels(t); len(l.fields) == 0 {
		l.unreadable = errors.New("want at least one field with a tag such as `redis:\"name\"`")
	}
	switch {
	case l.unreadable != nil:
		l.unreadable = fmt.Errorf("bad type %v: %w", t, l.unreadable)
		l.unwritable = l.unreadable
	case l.unwritable != nil:
		l.unwritable = fmt.Errorf("bad type %v: %w", t, l.unwritable)
	case len(l.fields) > maxHashFields:
		l.unwritable = fmt.Errorf("bad type %v: want at most %d fields", t, maxHashFields)
	}
	hashLayouts.Store(t, l)
	return l
}

// addLevels adds the fields of t, and then those of its embedded structs, level by level. As in Go, a field hides the deeper
// ones with its name.
func (l *hashLayout) addLevels(t reflect.Type) {
	type part struct {
		path  []int
		types []reflect.Type // from t to this struct
	}
	depths := map[string]int{}
	for parts := []part{{types: []reflect.Type{t}}}; len(parts) > 0; parts = parts[1:] {
		p, from := parts[0], len(l.fields)
		for field := range p.types[len(p.types)-1].Fields() {
			tag, path := field.Tag.Get("redis"), slices.Concat(p.path, field.Index)
			name, options, _ := strings.Cut(tag, ",")
			depth, isTaken := depths[name]
			switch inner := withoutPointer(field.Type); {
			case tag == "-", isTaken && depth < len(path):
			case name != "":
				depths[name] = len(path)
				f := hashField{name, path, slices.Contains(strings.Split(options, ","), "omitempty"), formatterOf(inner)}
				l.fields, l.names = append(l.fields, f), append(l.names, name)
				l.noteProblem(field, f, isTaken)
			case field.Anonymous && inner.Kind() == reflect.Struct && !slices.Contains(p.types, inner):
				parts = append(parts, part{path, append(slices.Clip(p.types), inner)})
			}
		}
		if p.path != nil && len(l.fields) > from {
			l.embedded = append(l.embedded, fieldRange{p.path, from, len(l.fields)})
		}
	}
}

func (l *hashLayout) noteProblem(field reflect.StructField, f hashField, isTaken bool) {
	switch {
	case isTaken:
		l.unreadable = fmt.Errorf("two fields have the name %q", f.name)
	case !field.IsExported():
		l.unreadable = fmt.Errorf("the field %s is not exported", field.Name)
	case f.format == nil:
		l.unwritable = fmt.Errorf("the field %s could not be read back: instead of %v, use a named type with both MarshalText and UnmarshalText", field.Name, field.Type)
		if !readsItself(withoutPointer(field.Type)) {
			l.unreadable = l.unwritable
		}
	}
}

// readsItself reports whether go-redis's Scan calls a method of t. HMGetAs needs no method that writes it.
func readsItself(t reflect.Type) bool {
	switch reflect.New(t).Interface().(type) {
	case redis.Scanner, encoding.TextUnmarshaler, encoding.BinaryUnmarshaler:
		return true
	}
	return false
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// formatterOf returns the inverse of go-redis's Scan for a type, or nil. The arguments of go-redis are not that: they are binary for
// a type such as a UUID, which Scan reads as text.
func formatterOf(t reflect.Type) formatter {
	value := reflect.New(t).Interface()
	_, scans := value.(redis.Scanner)
	_, readsText := value.(encoding.TextUnmarshaler)
	_, readsBinary := value.(encoding.BinaryUnmarshaler)
	_, writesText := value.(encoding.TextMarshaler)
	_, writesBinary := value.(encoding.BinaryMarshaler)
	switch {
	case writesBinary && (scans || (readsBinary && !readsText)):
		return func(v reflect.Value) (string, error) {
			data, err := v.Addr().Interface().(encoding.BinaryMarshaler).MarshalBinary()
			return string(data), err
		}
	case writesText && (scans || readsText):
		return func(v reflect.Value) (string, error) {
			data, err := v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
			if err == nil && readsText && v.IsZero() && reflect.New(t).Interface().(encoding.TextUnmarshaler).UnmarshalText(data) != nil {
				return "", errNull
			}
			return string(data), err
		}
	case !scans && (readsText || readsBinary):
		return nil
	}
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return func(v reflect.Value) (string, error) { return v.String(), nil }
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return func(v reflect.Value) (string, error) { return string(v.Bytes()), nil }
	case t.Kind() == reflect.Bool:
		return formatBool
	case zero.CanInt():
		return func(v reflect.Value) (string, error) { return strconv.FormatInt(v.Int(), 10), nil }
	case zero.CanUint() && t.Kind() != reflect.Uintptr:
		return func(v reflect.Value) (string, error) { return strconv.FormatUint(v.Uint(), 10), nil }
	case zero.CanFloat():
		return func(v reflect.Value) (string, error) { return strconv.FormatFloat(v.Float(), 'f', -1, t.Bits()), nil }
	}
	return nil
}

func formatBool(v reflect.Value) (string, error) {
	if v.Bool() {
		return "1", nil
	}
	return "0", nil
}

// text returns the text of the field in an addressable struct. The bool is false if the hash should lack the field.
func (f *hashField) text(record reflect.Value) (text string, ok bool, err error) {
	v, behindNil := record.FieldByIndexErr(f.path)
	if behindNil != nil || isNilField(v) || (f.omitEmpty && isEmpty(v)) {
		return "", false, nil
	}
	text, err = f.format(reflect.Indirect(v))
	if err == errNull {
		return "", false, nil
	}
	return text, true, err
}

func isNilField(v reflect.Value) bool {
	kind := v.Kind()
	return (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && v.IsNil()
}

// isEmpty decides for omitempty. Unlike go-redis, it counts every zero struct or array, which a missing field gives again.
func isEmpty(v reflect.Value) bool {
	kind := v.Kind()
	return v.IsZero() || ((kind == reflect.Map || kind == reflect.Slice) && v.Len() == 0) ||
		(v.Type() == reflect.TypeFor[time.Time]() && v.Addr().Interface().(*time.Time).IsZero())
}

// pointerTo returns a pointer to the embedded struct, and creates the structs on the way to it. Their types need not be exported.
func (r fieldRange) pointerTo(record reflect.Value) any {
	for _, i := range r.path {
		field := record.Field(i)
		record = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
		if record.Kind() == reflect.Pointer {
			if record.IsNil() {
				record.Set(reflect.New(record.Type().Elem()))
			}
			record = record.Elem()
		}
	}
	return record.Addr().Interface()
}
