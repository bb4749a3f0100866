package engine

import (
	"cmp"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

var groupCommands = map[string]handler{
	"xgroup|create":         (*cmd).createGroup,
	"xgroup|setid":          (*cmd).setGroupID,
	"xgroup|destroy":        (*cmd).destroyGroup,
	"xgroup|createconsumer": (*cmd).createConsumer,
	"xgroup|delconsumer":    (*cmd).deleteConsumer,
}

const errGroupNeedsKey replyError = "ERR The XGROUP subcommand requires the key to exist. " +
	"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."

func errNoKeyOrGroup(key, group string) replyError {
	return replyError("NOGROUP No such key '" + cstring.Of(key) + "' or consumer group '" + cstring.Of(group) + "'")
}

// namedGroup returns the stream whose key is argument 2, and the consumer group whose name is argument 3.
func (c *cmd) namedGroup(noKey replyError) (*stream.Stream, *stream.Group, error) {
	s, err := lookup[stream.Stream](c, c.args[2])
	if s == nil {
		return nil, nil, cmp.Or[error](err, noKey)
	}
	g := s.Group(c.args[3])
	if g == nil {
		err = replyError("NOGROUP No such consumer group '" + cstring.Of(c.args[3]) + "' for key name '" + cstring.Of(c.args[2]) + "'")
	}
	return s, g, err
}

func (c *cmd) groupOptions() (entriesRead int64, makeStream bool, err error) {
	entriesRead = stream.Unknown
	for i := 5; i < len(c.args) && err == nil; i++ {
		switch {
		case c.argIs(i, "mkstream") && c.name == "xgroup|create":
			makeStream = true
		case c.argIs(i, "entriesread") && c.argsAfter(i) > 0:
			i++
			entriesRead, err = c.intAtLeast(i, stream.Unknown, "ERR value for ENTRIESREAD must be positive or -1")
		default:
			err = c.errSubcommand()
		}
	}
	return entriesRead, makeStream, err
}

func (c *cmd) createGroup() error {
	entriesRead, makeStream, err := c.groupOptions()
	s, errType := lookup[stream.Stream](c, c.args[2])
	g := &stream.Group{Name: c.args[3], LastID: lastID(s), EntriesRead: entriesRead}
	switch err = cmp.Or(err, errType); {
	case err != nil:
	case s == nil && !makeStream:
		err = errGroupNeedsKey
	case len(c.args) > 8:
		err = c.errSubcommand()
	case c.args[4] != "$":
		g.LastID, err = parseID(c.args[4], 0)
	}
	if err != nil {
		return err
	}
	if s == nil {
		s = &stream.Stream{}
		c.store(c.args[2], s)
		c.Changed = append(c.Changed, c.args[2])
	}
	if !s.AddGroup(g) {
		return replyError("BUSYGROUP Consumer Group name already exists")
	}
	c.changedMetadata("xgroup-create", c.args[2])
	return c.ok()
}

func (c *cmd) setGroupID() error {
	entriesRead, _, err := c.groupOptions()
	s, g, errGroup := c.namedGroup(errGroupNeedsKey)
	id := lastID(s)
	switch err = cmp.Or(err, errGroup); {
	case err != nil:
	case len(c.args) > 7:
		err = c.errSubcommand()
	case c.args[4] != "$":
		id, err = parseIDOrEnd(c.args[4], 0)
	}
	if err != nil {
		return err
	}
	g.LastID, g.EntriesRead = id, entriesRead
	c.changedMetadata("xgroup-setid", c.args[2])
	return c.ok()
}

func (c *cmd) destroyGroup() error {
	s, _, err := c.namedGroup(errGroupNeedsKey)
	if s == nil {
		return err
	}
	existed := s.DeleteGroup(c.args[3])
	if existed {
		c.changedMetadata("xgroup-destroy", c.args[2])
	}
	return c.bool(existed)
}

func (c *cmd) createConsumer() error {
	_, g, err := c.namedGroup(errGroupNeedsKey)
	if err != nil {
		return err
	}
	_, created := g.Join(c.args[4], c.now)
	if created {
		c.changedMetadata("xgroup-createconsumer", c.args[2])
	}
	return c.bool(created)
}

func (c *cmd) deleteConsumer() error {
	_, g, err := c.namedGroup(errGroupNeedsKey)
	if err != nil {
		return err
	}
	before := len(g.Pending)
	if g.DeleteConsumer(c.args[4]) {
		c.changedMetadata("xgroup-delconsumer", c.args[2])
	}
	return c.count(before - len(g.Pending))
}

// join returns the named consumer of g, creating it if necessary, and records that the consumer was just
// seen.
func (c *cmd) join(key string, g *stream.Group, name string) *stream.Consumer {
	consumer, created := g.Join(name, c.now)
	consumer.SeenAt = c.now
	if created {
		c.notify(streamEvent, "xgroup-createconsumer", key)
		c.replicate("xgroup", "CREATECONSUMER", key, g.Name, name)
	}
	return consumer
}

// assign adds an entry to the pending entries list of the group, with p.Consumer as its owner.
func (c *cmd) assign(key string, g *stream.Group, p stream.Pending) {
	c.join(key, g, p.Consumer).ActiveAt = c.now
	g.PutPending(p)
	c.replicate("xclaim", key, g.Name, p.Consumer, "0", p.ID.String(),
		"TIME", itoa(p.DeliveredAt), "RETRYCOUNT", itoa(p.Deliveries), "FORCE", "JUSTID")
}

func (c *cmd) replicatePosition(key string, g *stream.Group) {
	c.replicate("xgroup", "SETID", key, g.Name, g.LastID.String(), "ENTRIESREAD", itoa(g.EntriesRead))
}
