package jsonloss

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"unsafe"
)

// Unmarshal is json.Unmarshal, but fails if text that is not UTF-8 would become U+FFFD, or if an empty interface would round an
// integer. Another program may have stored such a text, and an update would write the changed one back.
func Unmarshal(text string, pointer any) error {
	t := reflect.TypeOf(pointer)
	s, opts := shapeOf(t), options
	if s.hasInterface {
		opts = exactOptions
	}
	data := unsafe.Slice(unsafe.StringData(text), len(text)) // package json only reads it
	if s.exposesText {
		data = []byte(text)
	}
	err := jsonv2.Unmarshal(data, pointer, opts)
	if err != nil && hasInvalidText(text) && !replacesText(t.Elem(), text) {
		err = jsonv2.Unmarshal([]byte(text), pointer, opts, jsontext.AllowInvalidUTF8(true))
	}
	if err == nil && s.hasNamedInterface && (&cursor{text: text}).hasRounded(s) {
		return errLargeInteger
	}
	return err
}

// hasInvalidText reports whether a text is JSON, except for bytes that are not UTF-8 or for half of a surrogate pair.
func hasInvalidText(text string) bool {
	return json.Valid([]byte(text)) && !jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true))
}

// replacesText reports whether t makes U+FFFD of invalid text. It does not in a json.RawMessage, or in a member that it skips.
func replacesText(t reflect.Type, text string) bool {
	text = strings.NewReplacer("\ufffd", "\ufffc", `\ufffd`, `\ufffc`, `\uFFFD`, `\ufffc`).Replace(text) // these are valid
	pointer := reflect.New(t).Interface()
	if json.Unmarshal([]byte(text), pointer) != nil {
		return true
	}
	data, err := json.Marshal(pointer)
	return err != nil || strings.Contains(string(data), "\ufffd") || strings.Contains(string(data), `\ufffd`)
}

// exactOptions cost a lookup for each value, so only the types that need them get them.
var exactOptions = jsonv2.JoinOptions(options, jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(unmarshalExactly)))

func unmarshalExactly(d *jsontext.Decoder, target *any) error {
	if d.PeekKind() != '0' || *target != nil {
		return errors.ErrUnsupported // the usual rules apply
	}
	literal, err := d.ReadValue()
	if err != nil {
		return err
	}
	n, err := strconv.ParseFloat(string(literal), 64)
	if err != nil {
		return errHugeNumber
	}
	if isRounded(string(literal)) {
		return errLargeInteger
	}
	*target = n
	return nil
}

var errHugeNumber = &Error{"a number in an interface is beyond the range of a float64: use a json.Number"}

// isRounded reports whether a literal is an integer that comes back from a float64 with other digits.
func isRounded(literal string) bool {
	if len(literal) < len("9007199254740993") || strings.ContainsAny(literal, ".eE") {
		return false
	}
	n, _ := strconv.ParseFloat(literal, 64)
	return strconv.FormatFloat(n, 'f', -1, 64) != literal
}

// hasRounded looks at the numbers in named interfaces such as driver.Value, for which package json does not call
// unmarshalExactly. If it returns false, it has moved behind the next value.
func (c *cursor) hasRounded(s *shape) bool {
	kind := c.next()
	from := c.at
	if s == nil || !s.hasNamedInterface || s.readsItself || kind != '{' && kind != '[' {
		c.skip()
		return s != nil && s.isInterface && isLiteral[kind] && isRounded(c.text[from:c.at])
	}
	for c.at++; c.more(); {
		inner := s.element
		if kind == '{' {
			if i := c.member(s, 0); i >= 0 {
				inner = s.members[i].shape
			}
		}
		if c.hasRounded(inner) {
			return true
		}
	}
	return false
}
