package engine

import "slices"

var elementCommands = map[string]handler{
	"llen":    on(func(c *cmd, l *list) error { return c.count(l.Len()) }),
	"lrange":  (*cmd).lrange,
	"ltrim":   (*cmd).ltrim,
	"lindex":  (*cmd).lindex,
	"lset":    (*cmd).lset,
	"linsert": (*cmd).linsert,
	"lrem":    (*cmd).lrem,
	"lpos":    (*cmd).lpos,
}

func (c *cmd) lrange() error {
	l, from, to, err := c.listRange()
	if err != nil {
		return err
	}
	return c.bulkArray(l.Elements()[from:to])
}

func (c *cmd) ltrim() error {
	l, from, to, err := c.listRange()
	if err != nil {
		return err
	}
	if l != nil {
		l.Keep(int(from), int(to))
		c.shrunk(listEvent, c.name, c.args[1])
	}
	return c.ok()
}

// listRange returns the list that the command's key holds, and the range [from, to) of the elements that arguments 2
// and 3 select.
func (c *cmd) listRange() (l *list, from, to int64, err error) {
	start, end, err := c.ints(2)
	if err != nil {
		return nil, 0, 0, err
	}
	l, err = lookup[list](c, c.args[1])
	from, to = goRange(start, end, l.Len())
	return l, from, to, err
}

// index parses argument i as an index into a list of n elements. A negative index counts from the end. ok is false if
// the index is out of range.
func (c *cmd) index(i, n int) (at int, ok bool, err error) {
	index, err := c.int(i)
	if index < 0 {
		index += int64(n)
	}
	return int(index), index >= 0 && index < int64(n), err
}

func (c *cmd) lindex() error {
	l, err := lookup[list](c, c.args[1])
	if err != nil || l == nil {
		return c.orNull(err)
	}
	at, ok, err := c.index(2, l.Len())
	if err != nil || !ok {
		return c.orNull(err)
	}
	return c.bulk(l.Elements()[at])
}

func (c *cmd) lset() error {
	l, err := lookup[list](c, c.args[1])
	if err != nil {
		return err
	}
	if l == nil {
		return errNoSuchKey
	}
	at, ok, err := c.index(2, l.Len())
	if err != nil {
		return err
	}
	if !ok {
		return replyError("ERR index out of range")
	}
	l.Set(at, c.args[3])
	c.changed(listEvent, c.name, c.args[1])
	return c.ok()
}

func (c *cmd) linsert() error {
	after := 0
	switch {
	case c.argIs(2, "after"):
		after = 1
	case !c.argIs(2, "before"):
		return errSyntax
	}
	l, err := lookup[list](c, c.args[1])
	if err != nil {
		return err
	}
	if l == nil {
		return c.count(0)
	}
	at := slices.Index(l.Elements(), c.args[3])
	if at < 0 {
		return c.count(-1)
	}
	l.Replace(slices.Insert(l.Elements(), at+after, c.args[4]))
	c.changed(listEvent, c.name, c.args[1])
	return c.count(l.Len())
}

// lrem runs LREM key count element. For example, a count of 2 removes the first two matches, and -2 removes the
// last two. A count of 0 removes all matches.
func (c *cmd) lrem() error {
	n, err := c.int(2)
	if err != nil {
		return err
	}
	l, err := lookup[list](c, c.args[1])
	if err != nil {
		return err
	}
	kept := l.Elements()
	if n < 0 {
		slices.Reverse(kept)
	}
	removed := int64(0)
	kept = slices.DeleteFunc(kept, func(element string) bool {
		if element != c.args[3] || (n != 0 && removed == max(n, -n)) {
			return false
		}
		removed++
		return true
	})
	if n < 0 {
		slices.Reverse(kept)
	}
	if removed > 0 {
		l.Replace(kept)
		c.shrunk(listEvent, c.name, c.args[1])
	}
	return c.count(int(removed))
}
