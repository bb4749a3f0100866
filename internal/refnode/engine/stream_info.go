package engine

import (
	"cmp"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

var streamInfoCommands = map[string]handler{
	"xinfo|stream":    (*cmd).describeStream,
	"xinfo|groups":    (*cmd).describeGroups,
	"xinfo|consumers": (*cmd).describeConsumers,
}

func (c *cmd) describeStream() error {
	const defaultCount = 10
	s, err := lookup[stream.Stream](c, c.args[2])
	switch n := len(c.args); {
	case s == nil:
		return cmp.Or[error](err, errNoSuchKey)
	case n == 3:
		return c.describeBriefly(s)
	case n == 4 && c.argIs(3, "full"):
		return c.describeFully(s, defaultCount)
	case n != 6 || !c.argIs(3, "full") || !c.argIs(4, "count"):
		return c.errSubcommand()
	}
	count, err := c.int(5)
	if err != nil {
		return err
	}
	return c.describeFully(s, choose(count < 0, defaultCount, count))
}

// describeCounters begins the reply to XINFO STREAM. `more` is the number of additional map fields that the
// caller will append.
func (c *cmd) describeCounters(s *stream.Stream, more int) {
	idempotent := c.has(dialect.MoreStreamInfo)
	c.pairs(choose(idempotent, 13, 7) + more)
	_ = c.label("length").number(s.Length)
	_ = c.label("radix-tree-keys").count(len(s.Blocks))
	_ = c.label("radix-tree-nodes").count(s.RadixNodes())
	c.label("last-generated-id").id(s.LastID)
	c.label("max-deleted-entry-id").id(s.MaxDeletedID)
	_ = c.label("entries-added").number(s.Added)
	c.label("recorded-first-entry-id").id(s.FirstID())
	if idempotent { // XADD IDMP is missing, so these are the defaults
		_, _ = c.label("idmp-duration").count(100), c.label("idmp-maxsize").count(100)
		for _, counter := range []string{"pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"} {
			_ = c.label(counter).count(0)
		}
	}
}

func (c *cmd) describeBriefly(s *stream.Stream) error {
	c.describeCounters(s, 3)
	_ = c.label("groups").count(len(s.Groups))
	if s.Length == 0 {
		_ = c.label("first-entry").null()
		return c.label("last-entry").null()
	}
	c.label("first-entry").replyEntry(s.Range(stream.ID{}, stream.MaxID, 1)[0])
	c.label("last-entry").replyEntry(s.ReverseRange(stream.ID{}, stream.MaxID, 1)[0])
	return nil
}

func (c *cmd) describeFully(s *stream.Stream, count int64) error {
	c.describeCounters(s, 2)
	_ = replyEach(c.label("entries"), s.Range(stream.ID{}, stream.MaxID, count), c.replyEntry)
	return replyEach(c.label("groups"), s.Groups, func(g *stream.Group) {
		c.pairs(choose(c.has(dialect.MoreStreamInfo), 8, 7))
		_ = c.label("name").bulk(g.Name)
		c.describePosition(s, g)
		_ = c.label("pel-count").count(len(g.Pending))
		if c.has(dialect.MoreStreamInfo) {
			_ = c.label("nacked-count").count(0) // XNACK is missing
		}
		_ = replyEach(c.label("pending"), firstOf(g.Pending, count), func(p stream.Pending) { c.replyPending(p, p.DeliveredAt) })
		_ = replyEach(c.label("consumers"), g.Consumers, func(reader stream.Consumer) { c.describeConsumerFully(g, reader, count) })
	})
}

func (c *cmd) describeConsumerFully(g *stream.Group, reader stream.Consumer, count int64) {
	pending := g.PendingOf(reader.Name)
	c.pairs(choose(c.has(dialect.ActiveConsumers), 5, 4))
	_ = c.label("name").bulk(reader.Name)
	_ = c.label("seen-time").number(reader.SeenAt)
	if c.has(dialect.ActiveConsumers) {
		_ = c.label("active-time").number(reader.ActiveAt)
	}
	_ = c.label("pel-count").count(len(pending))
	_ = replyEach(c.label("pending"), firstOf(pending, count), func(p stream.Pending) {
		c.array(3)
		c.id(p.ID)
		_ = c.number(p.DeliveredAt)
		_ = c.number(p.Deliveries)
	})
}

func (c *cmd) describePosition(s *stream.Stream, g *stream.Group) {
	c.label("last-delivered-id").id(g.LastID)
	_ = c.label("entries-read").numberOrNull(g.EntriesRead, g.EntriesRead != stream.Unknown)
	_ = c.label("lag").numberOrNull(c.lag(s, g))
}

func (c *cmd) lag(s *stream.Stream, g *stream.Group) (lag int64, known bool) {
	if first := s.FirstID(); c.has(dialect.TrimmedLag) && (s.Length == 0 || (g.LastID.Before(first) && s.MaxDeletedID.Before(first))) {
		return s.Length, true
	}
	return s.Lag(g)
}

func (c *cmd) numberOrNull(n int64, known bool) error {
	if !known {
		return c.null()
	}
	return c.number(n)
}

func (c *cmd) describeGroups() error {
	s, err := lookup[stream.Stream](c, c.args[2])
	if s == nil {
		return cmp.Or[error](err, errNoSuchKey)
	}
	return replyEach(c, s.Groups, func(g *stream.Group) {
		c.pairs(6)
		_ = c.label("name").bulk(g.Name)
		_ = c.label("consumers").count(len(g.Consumers))
		_ = c.label("pending").count(len(g.Pending))
		c.describePosition(s, g)
	})
}

func (c *cmd) describeConsumers() error {
	_, g, err := c.namedGroup(errNoSuchKey)
	if err != nil {
		return err
	}
	return replyEach(c, g.Consumers, func(reader stream.Consumer) {
		c.pairs(choose(c.has(dialect.ActiveConsumers), 4, 3))
		_ = c.label("name").bulk(reader.Name)
		_ = c.label("pending").count(len(g.PendingOf(reader.Name)))
		_ = c.label("idle").number(c.since(reader.SeenAt))
		if c.has(dialect.ActiveConsumers) {
			_ = c.label("inactive").number(choose(reader.ActiveAt == stream.Unknown, stream.Unknown, c.since(reader.ActiveAt)))
		}
	})
}
