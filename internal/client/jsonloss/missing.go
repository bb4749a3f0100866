package jsonloss

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// FindMissing returns a function that fails for a text that lacks a member which t always writes, at any depth. Decoding would
// give that field its zero value. The text must have been decoded into t without an error.
func FindMissing(t reflect.Type) func(text string) error {
	s := shapeOf(t)
	return func(text string) error {
		c := cursor{text: text}
		if m := c.findMissing(s); m != nil {
			return fmt.Errorf("the value lacks the field %s of %v", m.Name, m.owner)
		}
		return nil
	}
}

// findMissing returns a missing member of the next value, or else moves behind that value.
func (c *cursor) findMissing(s *shape) *member {
	if s == nil || !s.hasStruct || s.writesItself {
		c.skip()
		return nil
	}
	switch kind := c.next(); {
	case kind == '{' && s.kind == reflect.Struct:
		return c.findMissingInStruct(s)
	case kind == '{' && s.kind == reflect.Map, kind == '[' && s.kind != reflect.Struct:
		for c.at++; c.more(); {
			if kind == '{' {
				c.skipString()
			}
			if m := c.findMissing(s.element); m != nil {
				return m
			}
		}
	default:
		c.skip()
	}
	return nil
}

// findMissingInStruct is quick as long as the text looks like one that the type has written.
func (c *cursor) findMissingInStruct(s *shape) *member {
	c.at++
	members := s.members
	for i := range members {
		switch m := &members[i]; {
		case strings.HasPrefix(c.text[c.at:], m.prefix):
			c.at += len(m.prefix)
			if isLiteral[c.text[c.at]] {
				c.skipLiteral()
			} else if missing := c.findMissing(m.shape); missing != nil {
				return missing
			}
			if c.text[c.at] == ',' {
				c.at++
			}
		case !m.isOptional || m.pointerDepth > 0:
			return c.findMissingInRest(s, i)
		}
	}
	if c.text[c.at] != '}' {
		return c.findMissingInRest(s, len(s.members))
	}
	c.at++
	return nil
}

// findMissingInRest takes the remaining members in any order. None before the position `from` is missing.
func (c *cursor) findMissingInRest(s *shape, from int) *member {
	present := append(make([]bool, 0, 64), make([]bool, len(s.members))...) // on the stack
	for i := range from {
		present[i] = true
	}
	for expected := from; c.more(); {
		inner := s.element
		if i := c.member(s, expected); i >= 0 {
			present[i], inner, expected = true, s.members[i].shape, i+1
		}
		if m := c.findMissing(inner); m != nil {
			return m
		}
	}
	for i := range s.members {
		if m := &s.members[i]; !present[i] && !m.isOptional && s.isReached(m, present) {
			return m
		}
	}
	return nil
}

// isReached reports whether the writer has come to a member. It has not if an embedded pointer on the way was nil, and then all
// members behind that pointer are missing.
func (s *shape) isReached(m *member, present []bool) bool {
	if m.pointerDepth == 0 {
		return true
	}
	for i := range s.members {
		if path := s.members[i].Index; present[i] && len(path) > m.pointerDepth && slices.Equal(path[:m.pointerDepth], m.Index[:m.pointerDepth]) {
			return true
		}
	}
	return false
}
