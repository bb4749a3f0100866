package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// A Wait tells the node how to serve a client that blocks on streams.
type Wait struct {
	Millis int64               // the timeout; 0 means none
	Retry  map[string][]string // for each key, the command to run when that key has changed
}

// readOptions are the options of XREAD and XREADGROUP.
type readOptions struct {
	count, timeout  int64
	blocks, noAck   bool
	inGroup         bool
	group, consumer string
	keys, ids       []string
}

// A reading holds the state of XREAD or XREADGROUP for one of the requested streams.
type reading struct {
	key     string
	stream  *stream.Stream
	group   *stream.Group
	after   stream.ID
	history bool // true if the command reads the consumer's pending entries instead of new entries
	found   []stream.Entry
}

func (c *cmd) readOptions() (o readOptions, err error) {
	for i := 1; i < len(c.args) && err == nil; i++ {
		switch word, left := lower(c.args[i]), c.argsAfter(i); {
		case word == "block" && left > 0:
			i, o.blocks = i+1, true
			o.timeout, err = c.timeout(i)
		case word == "count" && left > 0:
			i++
			o.count, err = c.int(i)
		case word == "streams" && left > 0:
			o.keys, o.ids = c.args[i+1:][:left/2], c.args[i+1+left/2:]
			return o, o.check(c)
		case c.name == "xread" && ((word == "group" && left >= 2) || word == "noack"):
			err = replyError("ERR The " + strings.ToUpper(word) + " option is only supported by XREADGROUP. You called XREAD instead.")
		case word == "group" && left >= 2:
			o.inGroup, o.group, o.consumer = true, c.args[i+1], c.args[i+2]
			i += 2
		case word == "noack":
			o.noAck = true
		default:
			err = errSyntax
		}
	}
	return o, cmp.Or[error](err, errSyntax)
}

func (c *cmd) timeout(i int) (ms int64, err error) {
	if !isInteger(c.args[i]) {
		return 0, replyError("ERR timeout is not an integer or out of range")
	}
	return c.intFrom(i, 0, "ERR timeout is negative")
}

func (o readOptions) check(c *cmd) error {
	switch {
	case len(o.keys) != len(o.ids) && c.has(dialect.RetriedReads):
		return replyError("ERR Unbalanced '" + c.name + "' list of streams: for each stream key an ID or '" +
			choose(c.name == "xread", "$", ">") + "' must be specified.")
	case len(o.keys) != len(o.ids):
		return replyError("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
	case c.name == "xreadgroup" && !o.inGroup:
		return replyError("ERR Missing GROUP option for XREADGROUP")
	}
	return nil
}

func (c *cmd) newReading(o readOptions, key, id string) (r reading, err error) {
	r.key = key
	if r.stream, err = lookup[stream.Stream](c, key); err != nil {
		return r, err
	}
	r.group = r.stream.Group(o.group)
	switch {
	case o.inGroup && r.group == nil:
		err = errNoKeyOrGroup(key, o.group) + " in XREADGROUP with GROUP option"
	case id == "$" && o.inGroup:
		err = replyError("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer " +
			"by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
	case id == ">" && !o.inGroup:
		err = replyError("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
	case id == "+" && !o.inGroup && c.has(dialect.ReadLastEntry):
		r.after = beforeLastEntry(r.stream)
	case id == "$":
		r.after = lastID(r.stream)
	case id != ">":
		r.after, err = parseID(id, 0)
		r.history = o.inGroup && r.after != stream.MaxID
	}
	return r, err
}

func beforeLastEntry(s *stream.Stream) stream.ID {
	if s == nil || s.Length == 0 {
		return lastID(s)
	}
	return s.ReverseRange(stream.ID{}, stream.MaxID, 1)[0].ID.Previous()
}

func lastID(s *stream.Stream) stream.ID {
	if s == nil {
		return stream.ID{}
	}
	return s.LastID
}

// xread runs XREAD and XREADGROUP.
func (c *cmd) xread() error {
	o, err := c.readOptions()
	if err != nil {
		return err
	}
	readings := make([]reading, len(o.keys))
	for i, key := range o.keys {
		if readings[i], err = c.newReading(o, key, o.ids[i]); err != nil {
			return err
		}
	}
	var served []reading
	for _, r := range readings {
		r.found = c.read(o, r)
		if r.found != nil || r.history {
			served = append(served, r)
		}
	}
	if served == nil && o.blocks {
		c.Wait = o.wait(readings)
	}
	return c.replyReadings(served)
}

func (c *cmd) read(o readOptions, r reading) []stream.Entry {
	switch {
	case !o.inGroup:
		return entriesAfter(r.stream, r.after, o.count)
	case r.history:
		return c.readHistory(o, r)
	}
	return c.deliver(o, r)
}

// deliver gives the next entries of a group to a consumer.
func (c *cmd) deliver(o readOptions, r reading) []stream.Entry {
	found := entriesAfter(r.stream, r.group.LastID, o.count)
	if found != nil || c.has(dialect.ActiveConsumers) {
		c.join(r.key, r.group, o.consumer)
	}
	if found == nil {
		return nil
	}
	for _, e := range found {
		r.stream.Advance(r.group, e.ID)
		if !o.noAck {
			c.assign(r.key, r.group, stream.Pending{ID: e.ID, Consumer: o.consumer, DeliveredAt: c.now, Deliveries: 1})
		}
	}
	c.replicatePosition(r.key, r.group)
	return found
}

// readHistory delivers the pending entries of a consumer again.
func (c *cmd) readHistory(o readOptions, r reading) (found []stream.Entry) {
	c.join(r.key, r.group, o.consumer)
	pending := slices.DeleteFunc(r.group.PendingOf(o.consumer), func(p stream.Pending) bool { return !r.after.Before(p.ID) })
	for _, p := range firstOf(pending, o.count) {
		e := r.stream.Find(p.ID)
		if e == nil {
			found = append(found, stream.Entry{ID: p.ID, Deleted: true})
			continue
		}
		p.DeliveredAt, p.Deliveries = c.now, p.Deliveries+1
		r.group.PutPending(p) // as in Redis, the new delivery time and delivery count are not replicated
		found = append(found, *e)
	}
	return found
}

func (o readOptions) wait(readings []reading) *Wait {
	const defaultCount = 1000 // without COUNT, Redis returns at most this many entries to a client that was blocked
	command := []string{"xread"}
	if o.inGroup {
		command = []string{"xreadgroup", "group", o.group, o.consumer}
	}
	if o.noAck {
		command = append(command, "noack")
	}
	command = append(command, "count", itoa(choose(o.count > 0, o.count, defaultCount)), "streams")
	w := &Wait{Millis: o.timeout, Retry: map[string][]string{}}
	for _, r := range slices.Backward(readings) { // iterate backwards, so that the first ID wins if a key is listed twice
		w.Retry[r.key] = append(slices.Clone(command), r.key, choose(o.inGroup, ">", r.after.String()))
	}
	return w
}

func (c *cmd) replyReadings(served []reading) error {
	if served == nil {
		return c.nullArray()
	}
	choose(c.proto == resp.RESP3, c.pairs, c.array)(len(served))
	for _, r := range served {
		if c.proto == resp.RESP2 {
			c.array(2)
		}
		_ = replyEach(c.label(r.key), r.found, c.replyEntry)
	}
	return nil
}
