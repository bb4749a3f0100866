package jsonloss

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// FindMissing returns a function that fails for a text that lacks a member which t always writes, at any depth, or has a null
// where t never writes one. Decoding would give the zero value there. The text must have been decoded into t without an error.
func FindMissing(t reflect.Type) func(text string) error {
	s, neverNull := shapeOf(t), isNeverNull(t)
	return func(text string) error {
		c := cursor{text: text}
		return c.findMissing(s, neverNull)
	}
}

var errNull = errors.New("the value has a null where its type writes none")

// findMissing moves behind the next value, unless that lacks something.
func (c *cursor) findMissing(s *shape, neverNull bool) error {
	kind := c.next()
	if kind == 'n' && neverNull {
		return errNull
	}
	if s == nil || !s.hasStruct || s.writesItself {
		c.skip()
		return nil
	}
	switch {
	case kind == '{' && s.kind == reflect.Struct:
		return c.findMissingInStruct(s)
	case kind == '{' && s.kind == reflect.Map, kind == '[' && s.kind != reflect.Struct:
		for c.at++; c.more(); {
			if kind == '{' {
				c.skipString()
			}
			if err := c.findMissing(s.element, s.elementIsNeverNull); err != nil {
				return err
			}
		}
	default:
		c.skip()
	}
	return nil
}

// findMissingInStruct is quick as long as the text looks like one that the type has written.
func (c *cursor) findMissingInStruct(s *shape) error {
	c.at++
	members := s.members
	for i := range members {
		switch m := &members[i]; {
		case strings.HasPrefix(c.text[c.at:], m.prefix):
			c.at += len(m.prefix)
			if b := c.text[c.at]; isLiteral[b] && b != 'n' {
				c.skipLiteral()
			} else if err := c.findMissing(m.shape, m.isNeverNull); err != nil {
				return err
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
func (c *cursor) findMissingInRest(s *shape, from int) error {
	present := append(make([]bool, 0, 64), make([]bool, len(s.members))...) // on the stack
	for i := range from {
		present[i] = true
	}
	for expected := from; c.more(); {
		inner, neverNull := s.element, false
		if i := c.member(s, expected); i >= 0 {
			present[i], expected = true, i+1
			inner, neverNull = s.members[i].shape, s.members[i].isNeverNull
		}
		if err := c.findMissing(inner, neverNull); err != nil {
			return err
		}
	}
	for i := range s.members {
		if m := &s.members[i]; !present[i] && !m.isOptional && s.isReached(m, present) {
			return fmt.Errorf("the value lacks the field %s of %v", m.Name, m.owner)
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
