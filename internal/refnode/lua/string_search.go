package lua

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

func searchStart(c Call, text string) int {
	return min(max(absolute(c.IntOr(3, 1), text)-1, 0), len(text))
}

func stringFind(c Call) []Value {
	m := newMatcher(c, true)
	from := searchStart(c, m.text)
	if literal := c.Text(2); IsTrue(c.Arg(4)) || !strings.ContainsAny(cstring.Of(literal), "^$*+?.([%-") {
		i := strings.Index(m.text[from:], literal)
		if i < 0 {
			c.Step((len(m.text) - from) / bytesPerStep)
			return Values(nil)
		}
		c.Step(i / bytesPerStep)
		return Values(float64(from+i+1), float64(from+i+len(literal)))
	}
	if !m.search(from) {
		return Values(nil)
	}
	return append(Values(float64(m.start+1), float64(m.end)), m.values(0)...)
}

func stringMatch(c Call) []Value {
	if m := newMatcher(c, true); m.search(searchStart(c, m.text)) {
		return m.values(1)
	}
	return Values(nil)
}

func stringMatchAll(c Call) []Value {
	m, from := newMatcher(c, false), 0
	return Values(c.NewFunction(func(Call) []Value {
		if !m.search(from) {
			return nil
		}
		from = max(m.end, m.start+1)
		return m.values(1)
	}))
}

func stringReplace(c Call) []Value {
	m := newMatcher(c, true)
	limit := c.IntOr(4, len(m.text)+1)
	switch c.Arg(3).(type) {
	case string, float64, *Table, *Function:
	default:
		c.Require(false, 3, "string/function/table expected")
	}
	if m.anchored {
		limit = min(limit, 1)
	}
	var out []byte
	count, copied := 0, 0
	for from := 0; count < limit && m.search(from); count++ {
		out = m.appendReplacement(c.Append(out, m.text[copied:m.start]), c.Arg(3))
		copied, from = m.end, max(m.end, m.start+1)
	}
	return Values(string(c.Append(out, m.text[copied:])), float64(count))
}

func (m *matcher) appendReplacement(out []byte, replacement Value) []byte {
	var v Value
	switch replacement.(type) {
	case *Table:
		v = m.call.Index(replacement, m.value(0))
	case *Function:
		v = First(m.call.Call(replacement, m.values(1)...))
	default:
		return m.expand(out, Describe(replacement))
	}
	if !IsTrue(v) {
		v = m.text[m.start:m.end]
	}
	text, ok := ToString(v)
	if !ok {
		m.call.Fail("invalid replacement value (a %s)", TypeName(v))
	}
	return m.call.Append(out, text)
}

// expand appends the replacement string of string.gsub to out. It replaces %0 with the whole match, and
// %1 to %9 with the captures.
func (m *matcher) expand(out []byte, template string) []byte {
	for {
		literal, rest, found := strings.Cut(template, "%")
		out = m.call.Append(out, literal)
		switch {
		case !found:
			return out
		case rest == "":
			return m.call.Append(out, "\x00") // trailing "%": Lua copies the zero byte that ends the C string
		case rest[0] == '0':
			out = m.call.Append(out, m.text[m.start:m.end])
		case inClass(rest[0], 'd'):
			out = m.call.Append(out, Describe(m.value(int(rest[0]-'1'))))
		default:
			out = m.call.Append(out, rest[:1])
		}
		template = rest[1:]
	}
}

// value returns capture i, counted from 0. If the pattern has no captures, value(0) returns the whole
// match.
func (m *matcher) value(i int) Value {
	switch {
	case i == 0 && len(m.captures) == 0:
		return m.call.own(m.text[m.start:m.end])
	case i >= len(m.captures):
		m.call.Fail("invalid capture index")
	case m.captures[i].end == unfinished:
		m.call.Fail("unfinished capture")
	case m.captures[i].end == positionOnly:
		return float64(m.captures[i].start + 1)
	}
	return m.call.own(m.text[m.captures[i].start:m.captures[i].end])
}

func (m *matcher) values(atLeast int) []Value {
	values := make([]Value, max(atLeast, len(m.captures)))
	for i := range values {
		values[i] = m.value(i)
	}
	return values
}
