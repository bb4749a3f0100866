package lua

import (
	"math"
	"slices"
	"strings"
)

func (s *State) openString() {
	library := s.NewLibrary(map[string]Native{
		"byte":    stringByte,
		"char":    stringChar,
		"dump":    func(c Call) []Value { c.Fail("string.dump is not supported by clustertest"); return nil },
		"find":    stringFind,
		"format":  stringFormat,
		"gfind":   stringMatchAll,
		"gmatch":  stringMatchAll,
		"gsub":    stringReplace,
		"len":     func(c Call) []Value { return Values(float64(len(c.Text(1)))) },
		"lower":   func(c Call) []Value { return changeCase(c, 'A', 'Z') },
		"match":   stringMatch,
		"rep":     stringRepeat,
		"reverse": stringReverse,
		"sub":     func(c Call) []Value { return Values(c.own(substring(c.Text(1), c.Int(2), c.IntOr(3, -1)))) },
		"upper":   func(c Call) []Value { return changeCase(c, 'a', 'z') },
	})
	s.Globals.Set("string", library)
	s.stringMeta = s.NewTable(0, 1)
	s.stringMeta.Set("__index", library)
	s.stringMeta.ReadOnly = true
}

// own returns a copy of a substring. Without the copy, the substring would keep the whole original string
// in memory.
func (s *State) own(part string) string {
	s.Allocate(len(part))
	return strings.Clone(part)
}

// absolute converts a negative position to a position from the start of the text. A negative position
// counts from the end. Other positions are returned unchanged.
func absolute(position int, text string) int {
	if position < 0 {
		return max(0, position+len(text)+1)
	}
	return position
}

func substring(text string, first, last int) string {
	first, last = max(absolute(first, text), 1), min(absolute(last, text), len(text))
	if first > last {
		return ""
	}
	return text[first-1 : last]
}

func stringByte(c Call) (codes []Value) {
	text, first := c.Text(1), c.IntOr(2, 1)
	part := substring(text, first, c.IntOr(3, first))
	if len(part)+len(c.Args) > MaxResults {
		c.Fail("stack overflow (string slice too long)")
	}
	c.Step(len(part))
	for _, b := range []byte(part) {
		codes = append(codes, float64(b))
	}
	return codes
}

func stringChar(c Call) []Value {
	text := make([]byte, len(c.Args))
	for i := range text {
		code := c.Int(i + 1)
		c.Require(code >= 0 && code <= math.MaxUint8, i+1, "invalid value")
		text[i] = byte(code)
	}
	return Values(string(text))
}

// changeCase flips the case of the ASCII letters in the range [first, last], for example 'a' to 'z'.
func changeCase(c Call, first, last byte) []Value {
	text := c.Append(nil, c.Text(1))
	for i, b := range text {
		if b >= first && b <= last {
			text[i] ^= 'a' - 'A'
		}
	}
	return Values(string(text))
}

func stringRepeat(c Call) []Value {
	text, count := c.Text(1), max(c.Int(2), 0)
	c.Allocate(int(min(int64(len(text))*int64(count), math.MaxInt32)))
	return Values(strings.Repeat(text, count))
}

func stringReverse(c Call) []Value {
	text := c.Append(nil, c.Text(1))
	slices.Reverse(text)
	return Values(string(text))
}
