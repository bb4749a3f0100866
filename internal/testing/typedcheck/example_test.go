//go:build integration

package typedcheck

import (
	"reflect"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// example is a call of a method, together with the data that the call needs.
type example struct {
	method string
	args   []any  // the method's arguments, without the context; "@x" and "=x" stand for keys (see keyPrefix)
	data   string // commands that create the data, separated by "; "; an argument must not contain spaces

	fails     bool                      // the call returns an error or redis.Nil, even if the key has the right type
	normalize func(values []any)        // removes differences that are allowed, such as the order of elements
	extra     func(cmd redis.Cmder) any // returns other information that a caller may read from the command
}

// family is a group of examples for one type of data.
type family struct {
	name     string
	wrong    string // command that creates a key of the wrong type for these examples
	examples []example
}

// Placeholders for the keys that the examples use. See keyPrefix.
const (
	a = "@a"
	b = "@b"
	c = "@c"
)

// fails marks an example that returns an error or redis.Nil.
func fails(e example) example {
	e.fails = true
	return e
}

func args(list ...any) []any { return list }

// keyPrefix is the prefix of all keys of a test case. The test tables use two short forms for keys. With the prefix p:
//   - "@x" stands for "{p}x". All these keys share one slot.
//   - "=x" stands for "p:x", a key in another slot.
type keyPrefix string

func (p keyPrefix) key(text string) (key string, ok bool) {
	switch {
	case len(text) < 2:
		return text, false
	case text[0] == '@':
		return "{" + string(p) + "}" + text[1:], true
	case text[0] == '=':
		return string(p) + ":" + text[1:], true
	default:
		return text, false
	}
}

// lines splits `data` into commands at each semicolon, and expands the key placeholders. It returns the
// commands and the keys that they use.
func (p keyPrefix) lines(data string) (commands [][]any, keys []string) {
	for line := range strings.SplitSeq(data, ";") {
		var words []any
		for word := range strings.FieldsSeq(line) {
			key, ok := p.key(word)
			words = append(words, key)
			if ok {
				keys = append(keys, key)
			}
		}
		if len(words) > 0 {
			commands = append(commands, words)
		}
	}
	return commands, keys
}

// resolve returns a copy of args with placeholders such as "@x" and "=x" expanded to real keys. It also returns a list
// of these keys.
func (p keyPrefix) resolve(args []any) (resolved []any, keys []string) {
	replace := func(text string) string {
		key, ok := p.key(text)
		if ok && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
		return key
	}
	for _, arg := range args {
		resolved = append(resolved, copyOf(reflect.ValueOf(&arg).Elem(), replace).Interface())
	}
	return resolved, keys
}

// copyOf returns a copy of v in which each string s is replaced with replace(s).
func copyOf(v reflect.Value, replace func(string) string) reflect.Value {
	to := reflect.New(v.Type()).Elem()
	to.Set(v)
	if v.Type() == reflect.TypeFor[[]byte]() {
		to.SetBytes([]byte(replace(string(v.Bytes()))))
		return to
	}
	switch v.Kind() {
	case reflect.String:
		to.SetString(replace(v.String()))
	case reflect.Interface, reflect.Pointer:
		if v.IsNil() {
			break
		}
		elem := copyOf(v.Elem(), replace)
		if v.Kind() == reflect.Interface {
			to.Set(elem)
		} else {
			to.Set(reflect.New(elem.Type()))
			to.Elem().Set(elem)
		}
	case reflect.Slice:
		if v.IsNil() {
			break
		}
		to.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			to.Index(i).Set(copyOf(v.Index(i), replace))
		}
	case reflect.Map:
		to.Set(reflect.MakeMap(v.Type()))
		for key, value := range v.Seq2() {
			to.SetMapIndex(copyOf(key, replace), copyOf(value, replace))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				to.Field(i).Set(copyOf(v.Field(i), replace))
			}
		}
	}
	return to
}
