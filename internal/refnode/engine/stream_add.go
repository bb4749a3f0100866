package engine

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// addOptions are the options of XADD and XTRIM.
type addOptions struct {
	trim            stream.Trim
	trims, hasLimit bool
	mustExist       bool
	next            int // index of the first argument after the options
}

func (c *cmd) addOptions() (o addOptions, err error) {
	o.trim.MaxLength = math.MaxInt64
	for o.next = 2; o.next < len(c.args) && err == nil; o.next++ {
		switch word, more := lower(c.args[o.next]), c.argsAfter(o.next) > 0; {
		case (word == "maxlen" || word == "minid") && more:
			err = o.parseThreshold(c, word)
		case word == "limit" && more:
			o.next, o.hasLimit = o.next+1, true
			o.trim.Limit, err = c.intAtLeast(o.next, 0, "ERR The LIMIT argument must be >= 0.")
		case c.name == "xtrim":
			err = errSyntax
		case word == "nomkstream":
			o.mustExist = true
		default:
			_, err = c.newID(word, stream.ID{})
			return o, cmp.Or(err, o.check(c))
		}
	}
	return o, cmp.Or(err, o.check(c))
}

func (o *addOptions) parseThreshold(c *cmd, word string) (err error) {
	if o.trims {
		return errSyntax + ", MAXLEN and MINID options at the same time are not compatible"
	}
	o.next, o.trims = o.next+1, true
	if sign := c.args[o.next]; (sign == "~" || sign == "=") && c.argsAfter(o.next) > 0 {
		o.next, o.trim.WholeBlocks = o.next+1, sign == "~"
	}
	if word == "maxlen" {
		o.trim.MaxLength, err = c.intAtLeast(o.next, 0, "ERR The MAXLEN argument must be >= 0.")
	} else {
		o.trim.MinID, err = parseID(c.args[o.next], 0)
	}
	return err
}

func (o addOptions) check(c *cmd) error {
	switch {
	case o.trim.Limit > 0 && !o.trims:
		return errSyntax + ", LIMIT cannot be used without specifying a trimming strategy"
	case c.name == "xtrim" && !o.trims:
		return errSyntax + ", XTRIM must be called with a trimming strategy"
	case o.hasLimit && !o.trim.WholeBlocks:
		return errSyntax + ", LIMIT cannot be used without the special ~ option"
	}
	return nil
}

// newID parses the ID argument of XADD. For "*" it generates the whole ID, and for "123-*" it generates the sequence
// number. The parameter `last` is the last ID of the stream.
func (c *cmd) newID(text string, last stream.ID) (stream.ID, error) {
	if text == "*" {
		return choose(uint64(c.now) > last.Millis, stream.ID{Millis: uint64(c.now)}, last.Next()), nil
	}
	millis, automatic := strings.CutSuffix(text, "-*")
	if !automatic {
		return parseID(text, 0)
	}
	id, err := parseID(millis+"-0", 0)
	if id.Millis == last.Millis {
		id.Seq = last.Seq + 1
	}
	return id, err
}

func (c *cmd) xadd() error {
	o, err := c.addOptions()
	if err != nil {
		return err
	}
	if n := c.argsAfter(o.next); n < 2 || n%2 != 0 {
		return c.errArity()
	}
	if id, _ := c.newID(c.args[o.next], stream.ID{}); id.IsZero() {
		return replyError("ERR The ID specified in XADD must be greater than 0-0")
	}
	s, err := lookup[stream.Stream](c, c.args[1])
	if err != nil || (s == nil && o.mustExist) {
		return c.orNull(err)
	}
	if s == nil {
		s = &stream.Stream{}
		c.store(c.args[1], s)
	}
	return c.addEntry(s, o)
}

func (c *cmd) addEntry(s *stream.Stream, o addOptions) error {
	id, _ := c.newID(c.args[o.next], s.LastID) // addOptions has checked the syntax
	switch {
	case s.LastID == stream.MaxID:
		return replyError("ERR The stream has exhausted the last possible ID, unable to add more items")
	case !s.LastID.Before(id):
		return replyError("ERR The ID specified in XADD is equal or smaller than the target stream top item")
	}
	pairs := slices.Clone(c.args[o.next+1:])
	s.Add(stream.Entry{ID: id, Pairs: pairs}, c.Limits.StreamEntries, c.Limits.StreamBytes)
	c.changed(streamEvent, "xadd", c.args[1])
	c.replicate(append([]string{"xadd", c.args[1], id.String()}, pairs...)...)
	c.trim(s, o)
	return c.bulk(id.String())
}

func (c *cmd) xtrim() error {
	o, err := c.addOptions()
	s, errType := lookup[stream.Stream](c, c.args[1])
	if err := cmp.Or(err, errType); err != nil {
		return err
	}
	if s == nil {
		return c.count(0)
	}
	return c.number(c.trim(s, o))
}

func (c *cmd) trim(s *stream.Stream, o addOptions) (removed int64) {
	const defaultBlocks, unboundedBlockEntries = 100, 100
	if o.trim.WholeBlocks && !o.hasLimit {
		o.trim.Limit = defaultBlocks * int64(cmp.Or(c.Limits.StreamEntries, unboundedBlockEntries))
	}
	if removed = s.Trim(o.trim); removed > 0 {
		c.changed(streamEvent, "xtrim", c.args[1])
		// Tell the replicas to trim to the exact resulting length. An approximate trim (~) could leave different
		// entries on a replica. It removes whole blocks, and the replica may have split the stream into different
		// blocks than the master.
		c.replicate("xtrim", c.args[1], "MAXLEN", itoa(s.Length))
	}
	return removed
}
