package jsonloss

import (
	"encoding/json/jsontext"
	"strconv"
	"strings"
)

// A cursor moves through a text that is known to be valid JSON. Each hit of a Loader pays for it, so unlike a jsontext.Decoder
// it validates and copies nothing.
type cursor struct {
	text string
	at   int
}

// next moves to the next token, and returns its first byte.
func (c *cursor) next() byte {
	for isSeparator[c.text[c.at]] {
		c.at++
	}
	return c.text[c.at]
}

var (
	isSeparator = [256]bool{',': true, ':': true, ' ': true, '\t': true, '\r': true, '\n': true}
	// isLiteral has the bytes of numbers, true, false and null.
	isLiteral = func() (set [256]bool) {
		for _, b := range []byte("0123456789+-.eEtrufalsn") {
			set[b] = true
		}
		return set
	}()
)

// more reports whether the current object or array goes on. Otherwise it moves behind its end.
func (c *cursor) more() bool {
	if b := c.next(); b != '}' && b != ']' {
		return true
	}
	c.at++
	return false
}

// skip moves behind the next value.
func (c *cursor) skip() {
	switch c.next() {
	case '"':
		c.skipString()
	case '{', '[':
		for c.at++; c.more(); {
			c.skip()
		}
	default:
		c.skipLiteral()
	}
}

func (c *cursor) skipLiteral() {
	text, at := c.text, c.at
	for at < len(text) && isLiteral[text[at]] {
		at++
	}
	c.at = at
}

func (c *cursor) skipString() {
	for isEscaped := true; isEscaped; {
		c.at += 1 + strings.IndexByte(c.text[c.at+1:], '"')
		isEscaped = false
		for i := c.at - 1; c.text[i] == '\\'; i-- {
			isEscaped = !isEscaped
		}
	}
	c.at++
}

// name reads the name of a member, at which the cursor must be.
func (c *cursor) name() string {
	from := c.at
	c.skipString()
	quoted := c.text[from:c.at]
	if !strings.Contains(quoted, `\`) {
		return quoted[1 : len(quoted)-1]
	}
	name, _ := jsontext.AppendUnquote(nil, quoted)
	return string(name)
}

// member reads the name of a member, and returns its position in s, or -1. It is quick if that position is `expected`.
func (c *cursor) member(s *shape, expected int) int {
	if expected < len(s.members) && strings.HasPrefix(c.text[c.at:], s.members[expected].prefix) {
		c.at += len(s.members[expected].prefix)
		return expected
	}
	return s.find(c.name())
}

// A node is a value in a parsed text.
type node struct {
	name     string // of the member, or the position of the element
	label    string // the text before the value of a member, with its colon
	text     string
	children []*node
}

func parse(text string) *node { return (&cursor{text: text}).node() }

func (c *cursor) node() *node {
	n, kind := new(node), c.next()
	from := c.at
	if kind != '{' && kind != '[' {
		c.skip()
		n.text = c.text[from:c.at]
		return n
	}
	for c.at++; c.more(); {
		var name, label string
		if begin := c.at; kind == '{' {
			name = c.name()
			c.next()
			label = c.text[begin:c.at]
		} else {
			name = strconv.Itoa(len(n.children))
		}
		child := c.node()
		child.name, child.label = name, label
		n.children = append(n.children, child)
	}
	n.text = c.text[from:c.at]
	return n
}

func (n *node) isObject() bool { return n != nil && n.text[0] == '{' }
func (n *node) isArray() bool  { return n != nil && n.text[0] == '[' }

func (n *node) byName() map[string]*node {
	if n == nil {
		return nil
	}
	children := make(map[string]*node, len(n.children))
	for _, child := range n.children {
		children[child.name] = child
	}
	return children
}

// with returns the text of an object or array like n that has these members or elements.
func (n *node) with(parts []string) string {
	return n.text[:1] + strings.Join(parts, ",") + n.text[len(n.text)-1:]
}
