package lua

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

const (
	maxCaptures     = 32
	maxPatternDepth = 5000
)

// A matcher searches a text for a Lua pattern by backtracking. This can take exponential time, so
// the matcher counts its steps.
type matcher struct {
	call          Call
	text, pattern string
	anchored      bool
	start, end    int // position of the last match in the field `text`
	captures      []capture
}

type capture struct{ start, end int }

// These are special values of capture.end.
const (
	unfinished   = -1
	positionOnly = -2
)

func newMatcher(c Call, allowAnchor bool) *matcher {
	m := &matcher{call: c, text: c.Text(1), pattern: cstring.Of(c.Text(2))}
	c.Step(len(m.pattern))
	if allowAnchor {
		m.pattern, m.anchored = strings.CutPrefix(m.pattern, "^")
	}
	return m
}

func (m *matcher) search(from int) bool {
	for m.start = from; m.start <= len(m.text); m.start++ {
		m.captures = m.captures[:0]
		if found := m.match(m.start, m.pattern, 0); found || m.anchored {
			return found
		}
	}
	return false
}

// match reports whether the pattern p matches at index i. If so, it sets m.end.
func (m *matcher) match(i int, p string, depth int) bool {
	depth++
	if depth > maxPatternDepth {
		m.call.Fail("pattern too complex")
	}
	for ok := true; ok; {
		m.call.Step(1)
		switch {
		case p == "" || p == "$":
			m.end = i
			return p == "" || i == len(m.text)
		case p[0] == '(':
			return m.openCapture(i, p[1:], depth)
		case p[0] == ')':
			return m.closeCapture(i, p[1:], depth)
		case strings.HasPrefix(p, "%b"):
			i, p, ok = m.balanced(i, p[2:])
		case strings.HasPrefix(p, "%f"):
			p, ok = m.frontier(i, p[2:])
		case p[0] == '%' && inClass(byteAt(p, 1), 'd'):
			i, ok = m.backReference(i, int(p[1])-'1')
			p = p[2:]
		default:
			item, rest := m.cutItem(p)
			if strings.IndexByte("?*+-", byteAt(rest, 0)) >= 0 {
				return m.repetition(i, item, rest[0], rest[1:], depth)
			}
			i, p, ok = i+1, rest, m.itemAt(i, item)
		}
	}
	return false
}

func (m *matcher) repetition(i int, item string, kind byte, rest string, depth int) bool {
	switch kind {
	case '?':
		return (m.itemAt(i, item) && m.match(i+1, rest, depth)) || m.match(i, rest, depth)
	case '-':
		for ; !m.match(i, rest, depth); i++ {
			if !m.itemAt(i, item) {
				return false
			}
		}
		return true
	}
	end := i
	for m.itemAt(end, item) {
		end++
	}
	for ; end > i; end-- {
		if m.match(end, rest, depth) {
			return true
		}
	}
	return kind == '*' && m.match(i, rest, depth)
}

func (m *matcher) openCapture(i int, p string, depth int) bool {
	n, opened := len(m.captures), capture{i, unfinished}
	if n == maxCaptures {
		m.call.Fail("too many captures")
	}
	if strings.HasPrefix(p, ")") {
		p, opened.end = p[1:], positionOnly
	}
	m.captures = append(m.captures, opened)
	if m.match(i, p, depth) {
		return true
	}
	m.captures = m.captures[:n]
	return false
}

func (m *matcher) closeCapture(i int, p string, depth int) bool {
	n := len(m.captures) - 1
	for n >= 0 && m.captures[n].end != unfinished {
		n--
	}
	if n < 0 {
		m.call.Fail("invalid pattern capture")
	}
	m.captures[n].end = i
	if m.match(i, p, depth) {
		return true
	}
	m.captures[n].end = unfinished
	return false
}

func (m *matcher) balanced(i int, p string) (end int, rest string, ok bool) {
	if len(p) < 2 {
		m.call.Fail("unbalanced pattern")
	}
	if byteAt(m.text, i) != p[0] {
		return 0, "", false
	}
	open := 1
	for i++; i < len(m.text) && open > 0; i++ {
		m.call.Step(1)
		switch m.text[i] {
		case p[1]:
			open--
		case p[0]:
			open++
		}
	}
	return i, p[2:], open == 0
}

func (m *matcher) frontier(i int, p string) (rest string, ok bool) {
	if !strings.HasPrefix(p, "[") {
		m.call.Fail("missing '[' after '%%f' in pattern")
	}
	set, rest := m.cutItem(p)
	return rest, !inSet(byteAt(m.text, i-1), set) && inSet(byteAt(m.text, i), set)
}

func (m *matcher) backReference(i, n int) (end int, ok bool) {
	if n < 0 || n >= len(m.captures) || m.captures[n].end == unfinished {
		m.call.Fail("invalid capture index")
	}
	text, ok := m.value(n).(string)
	return i + len(text), ok && strings.HasPrefix(m.text[i:], text)
}

// cutItem splits the pattern p after its first item. An item is a part of a pattern that matches one byte, such as
// "a", "%d" or "[a-z]".
func (m *matcher) cutItem(p string) (item, rest string) {
	end := 1
	switch p[0] {
	case '%':
		end++
		if len(p) < end {
			m.call.Fail("malformed pattern (ends with '%%')")
		}
	case '[':
		if byteAt(p, end) == '^' {
			end++
		}
		for first := end; end == first || byteAt(p, end) != ']'; end++ {
			if end >= len(p) {
				m.call.Fail("malformed pattern (missing ']')")
			}
			if p[end] == '%' {
				end++
			}
		}
		end++
		m.call.Step(end)
	}
	return p[:end], p[end:]
}

func (m *matcher) itemAt(i int, item string) bool {
	m.call.Step(1 + len(item)/8)
	switch {
	case i >= len(m.text):
		return false
	case item[0] == '%':
		return inClass(m.text[i], item[1])
	case item[0] == '[':
		return inSet(m.text[i], item)
	}
	return item[0] == '.' || item[0] == m.text[i]
}

// byteAt returns text[i], or 0 if i is out of range.
func byteAt(text string, i int) byte {
	if i < 0 || i >= len(text) {
		return 0
	}
	return text[i]
}

// inSet reports whether b is in a set such as [^a-z%d].
func inSet(b byte, set string) bool {
	set, negated := strings.CutPrefix(set[1:len(set)-1], "^")
	found := false
	for set != "" && !found {
		switch {
		case set[0] == '%' && len(set) > 1:
			found, set = inClass(b, set[1]), set[2:]
		case len(set) > 2 && set[1] == '-':
			found, set = b >= set[0] && b <= set[2], set[3:]
		default:
			found, set = b == set[0], set[1:]
		}
	}
	return found != negated
}

// classRanges defines the character classes, such as %a, as lists of byte ranges. For example, "azAZ" means a to z
// and A to Z.
var classRanges = [256]string{
	'a': "azAZ", 'c': "\x00\x1f\x7f\x7f", 'd': "09", 'l': "az", 'p': "!/:@[`{~",
	's': "\t\r  ", 'u': "AZ", 'w': "azAZ09", 'x': "09afAF", 'z': "\x00\x00",
}

// inClass reports whether b is in a character class. A capital letter inverts the class: %D matches any non-digit.
func inClass(b, class byte) bool {
	lower := class | ('a' - 'A')
	ranges := classRanges[lower]
	if ranges == "" {
		return b == class
	}
	for ; ranges != ""; ranges = ranges[2:] {
		if b >= ranges[0] && b <= ranges[1] {
			return class == lower
		}
	}
	return class != lower
}
