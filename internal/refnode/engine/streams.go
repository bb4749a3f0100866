package engine

import (
	"cmp"
	"math"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

var streamCommands = map[string]handler{
	"xadd":       (*cmd).xadd,
	"xtrim":      (*cmd).xtrim,
	"xrange":     func(c *cmd) error { return c.xrange(2, 3, (*stream.Stream).Range) },
	"xrevrange":  func(c *cmd) error { return c.xrange(3, 2, (*stream.Stream).ReverseRange) },
	"xlen":       on((*cmd).xlen),
	"xdel":       on((*cmd).xdel),
	"xsetid":     (*cmd).xsetid,
	"xread":      (*cmd).xread,
	"xreadgroup": (*cmd).xread,
}

const errStreamID replyError = "ERR Invalid stream ID specified as stream command argument"

func parseID(text string, defaultSeq uint64) (stream.ID, error) {
	id, ok := stream.ParseID(cstring.Of(text), defaultSeq)
	if !ok {
		return id, errStreamID
	}
	return id, nil
}

// parseIDs parses texts as stream IDs. At the first invalid ID, it returns an error and the IDs parsed so
// far.
func parseIDs(texts []string) (ids []stream.ID, err error) {
	for _, text := range texts {
		id, err := parseID(text, 0)
		if err != nil {
			return ids, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// parseIDOrEnd parses a stream ID, or "-" or "+" for the smallest or the largest possible ID.
func parseIDOrEnd(text string, defaultSeq uint64) (stream.ID, error) {
	if text == "-" || text == "+" {
		return choose(text == "+", stream.MaxID, stream.ID{}), nil
	}
	return parseID(text, defaultSeq)
}

// parseStart returns the first ID of a range. The prefix "(" excludes the given ID.
func parseStart(text string) (stream.ID, error) {
	text, open := strings.CutPrefix(text, "(")
	if !open {
		return parseIDOrEnd(text, 0)
	}
	id, err := parseID(text, 0)
	if err == nil && id == stream.MaxID {
		err = replyError("ERR invalid start ID for the interval")
	}
	return id.Next(), err
}

func parseEnd(text string) (stream.ID, error) {
	text, open := strings.CutPrefix(text, "(")
	if !open {
		return parseIDOrEnd(text, math.MaxUint64)
	}
	id, err := parseID(text, math.MaxUint64)
	if err == nil && id.IsZero() {
		err = replyError("ERR invalid end ID for the interval")
	}
	return id.Previous(), err
}

func (c *cmd) id(id stream.ID) { _ = c.bulk(id.String()) }

func (c *cmd) replyEntry(e stream.Entry) {
	c.array(2)
	c.id(e.ID)
	if e.Deleted {
		_ = c.nullArray()
		return
	}
	_ = c.bulkArray(e.Pairs)
}

// replyEach replies with an array that has one element for each item.
func replyEach[T any](c *cmd, items []T, reply func(T)) error {
	c.array(len(items))
	for _, item := range items {
		reply(item)
	}
	return nil
}

func (c *cmd) xrange(low, high int, read func(s *stream.Stream, from, to stream.ID, count int64) []stream.Entry) error {
	from, errFrom := parseStart(c.args[low])
	to, errTo := parseEnd(c.args[high])
	count, err := int64(math.MaxInt64), cmp.Or(errFrom, errTo)
	for i := 4; i < len(c.args) && err == nil; i += 2 {
		if !c.argIs(i, "count") || c.argsAfter(i) == 0 {
			return errSyntax
		}
		count, err = c.int(i + 1)
	}
	s, errType := lookup[stream.Stream](c, c.args[1])
	switch err = cmp.Or(err, errType); {
	case err != nil:
		return err
	case s == nil:
		return c.bulkArray(nil)
	case count <= 0:
		return c.nullArray()
	}
	return replyEach(c, read(s, from, to, count), c.replyEntry)
}

func (c *cmd) xlen(s *stream.Stream) error {
	if s == nil {
		return c.count(0)
	}
	return c.number(s.Length)
}

func (c *cmd) xdel(s *stream.Stream) error {
	if s == nil {
		return c.count(0)
	}
	ids, err := parseIDs(c.args[2:])
	if err != nil {
		return err
	}
	deleted := countFunc(ids, s.Delete)
	if deleted > 0 {
		c.changed(streamEvent, c.name, c.args[1])
	}
	return c.count(deleted)
}

// streamCounters are the arguments of XSETID.
type streamCounters struct {
	last, maxDeleted stream.ID
	added            int64
}

func (c *cmd) streamCounters() (o streamCounters, err error) {
	o.added = stream.Unknown
	o.last, err = parseID(c.args[2], 0)
	for i := 3; i < len(c.args) && err == nil; i += 2 {
		switch {
		case c.argIs(i, "entriesadded") && c.argsAfter(i) > 0:
			o.added, err = c.intAtLeast(i+1, 0, "ERR entries_added must be positive")
		case c.argIs(i, "maxdeletedid") && c.argsAfter(i) > 0:
			if o.maxDeleted, err = parseID(c.args[i+1], 0); err == nil && o.last.Before(o.maxDeleted) {
				err = replyError("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			}
		default:
			err = errSyntax
		}
	}
	return o, err
}

func (c *cmd) xsetid() error {
	o, err := c.streamCounters()
	s, errType := lookup[stream.Stream](c, c.args[1])
	switch err = cmp.Or(err, errType); {
	case err != nil:
		return err
	case s == nil:
		return errNoSuchKey
	case c.has(dialect.DeletedIDCheck) && o.last.Before(s.MaxDeletedID):
		return replyError("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
	case entriesAfter(s, o.last, 1) != nil:
		return replyError("ERR The ID specified in XSETID is smaller than the target stream top item")
	case o.added != stream.Unknown && o.added < s.Length:
		return replyError("ERR The entries_added specified in XSETID is smaller than the target stream length")
	}
	s.SetLastID(o.last)
	s.MaxDeletedID, s.Added = cmp.Or(o.maxDeleted, s.MaxDeletedID), choose(o.added == stream.Unknown, s.Added, o.added)
	c.changedMetadata(c.name, c.args[1])
	return c.ok()
}

// changedMetadata records a change to a stream's metadata. The change is replicated, but does not trigger
// WATCH or invalidate client-side caches.
func (c *cmd) changedMetadata(event, key string) {
	c.notify(streamEvent, event, key)
	c.replicate(c.args...)
}

func entriesAfter(s *stream.Stream, id stream.ID, count int64) []stream.Entry {
	if s == nil || id == stream.MaxID {
		return nil
	}
	return s.Range(id.Next(), stream.MaxID, count)
}
