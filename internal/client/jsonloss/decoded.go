package jsonloss

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
)

// FindRounded returns an [*Error] if json.Unmarshal has rounded an integer of `encoded`, to put it into an empty interface
// behind the pointer. Another program may have stored that integer, and an update would write the rounded one back.
func FindRounded(pointer any, encoded string) error {
	if decoded.find(reflect.ValueOf(pointer).Elem()) == nil {
		return nil
	}
	// The value has a large float64, which may be just what was stored.
	text, _ := json.Marshal(pointer)
	before, after := countDigitRuns(encoded), countDigitRuns(string(text))
	for digits, n := range before {
		var rounded float64
		if after[digits] < n && json.Unmarshal([]byte(digits), &rounded) == nil && rounded >= maxExact {
			if instead, _ := json.Marshal(rounded); string(instead) != digits && strings.Contains(string(text), string(instead)) {
				return errLargeInteger
			}
		}
	}
	return nil
}

func countDigitRuns(text string) map[string]int {
	counts := make(map[string]int)
	for run := range strings.FieldsFuncSeq(text, func(r rune) bool { return r < '0' || r > '9' }) {
		counts[run]++
	}
	return counts
}

func unmarshalsItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
