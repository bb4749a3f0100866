package engine

import (
	"slices"
	"strings"
)

var listCommands = map[string]handler{
	"lpush":     on((*cmd).pushCommand),
	"rpush":     on((*cmd).pushCommand),
	"lpushx":    on((*cmd).pushCommand),
	"rpushx":    on((*cmd).pushCommand),
	"lpop":      (*cmd).pop,
	"rpop":      (*cmd).pop,
	"lmove":     (*cmd).lmove,
	"rpoplpush": func(c *cmd) error { return c.move(right, left) },
}

// An end is one of the two ends of a list.
type end int

const (
	left end = iota
	right
)

// end parses an argument that must be LEFT or RIGHT.
func (c *cmd) end(i int) (end, error) {
	switch {
	case c.argIs(i, "left"):
		return left, nil
	case c.argIs(i, "right"):
		return right, nil
	default:
		return 0, errSyntax
	}
}

// endInName returns the end of the list on which the command works: left for LPUSH, right for RPUSH, and so on.
func (c *cmd) endInName() end {
	if c.name[0] == 'l' {
		return left
	}
	return right
}

// pushCommand runs LPUSH, RPUSH, LPUSHX and RPUSHX.
func (c *cmd) pushCommand(l *list) error {
	if l == nil && strings.HasSuffix(c.name, "x") {
		return c.count(0)
	}
	return c.count(c.push(c.args[1], l, c.endInName(), c.args[2:]))
}

// popElements removes up to n elements at one end of a list. It returns them in the order in
// which they were removed.
func (c *cmd) popElements(key string, l *list, from end, n int64) []string {
	taken := take(l, from, int(min(n, int64(l.Len()))))
	if len(taken) > 0 {
		c.shrunk(listEvent, choose(from == left, "lpop", "rpop"), key)
	}
	return taken
}

func (c *cmd) pop() error {
	n, counted := int64(1), len(c.args) > 2
	if len(c.args) > 3 {
		return c.errArity()
	}
	if counted {
		var err error
		if n, err = c.intFrom(2, 0, errPositive); err != nil {
			return err
		}
	}
	l, err := lookup[list](c, c.args[1])
	switch {
	case err != nil:
		return err
	case l == nil && counted:
		return c.nullArray()
	case l == nil:
		return c.null()
	}
	taken := c.popElements(c.args[1], l, c.endInName(), n)
	if !counted {
		return c.bulk(taken[0])
	}
	return c.bulkArray(taken)
}

func (c *cmd) lmove() error {
	from, err := c.end(3)
	if err != nil {
		return err
	}
	to, err := c.end(4)
	if err != nil {
		return err
	}
	return c.move(from, to)
}

// move moves one element from one list to another, or within one list.
func (c *cmd) move(from, to end) error {
	source, err := lookup[list](c, c.args[1])
	if source == nil {
		return c.orNull(err)
	}
	target, err := lookup[list](c, c.args[2])
	if err != nil {
		return err
	}
	taken := take(source, from, 1)
	c.push(c.args[2], target, to, taken)
	c.shrunk(listEvent, choose(from == left, "lpop", "rpop"), c.args[1])
	return c.bulk(taken[0])
}

// push adds elements to the list of a key and returns its length. If l is nil, it creates the key.
func (c *cmd) push(key string, l *list, to end, elements []string) int {
	if l == nil {
		l = &list{}
		c.store(key, l)
	}
	add := choose(to == left, l.PushFront, l.PushBack)
	for _, element := range elements {
		add(element)
	}
	c.changed(listEvent, choose(to == left, "lpush", "rpush"), key)
	return l.Len()
}

// take removes n elements, and returns them in the order of their removal.
func take(l *list, from end, n int) (taken []string) {
	if from == left {
		taken = slices.Clone(l.Elements()[:n])
		l.Keep(n, l.Len())
		return taken
	}
	taken = slices.Clone(l.Elements()[l.Len()-n:])
	l.Keep(0, l.Len()-n)
	slices.Reverse(taken)
	return taken
}
