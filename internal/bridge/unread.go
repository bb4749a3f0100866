package bridge

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// A server runs what it has received, whether or not its client reads the replies, and programs rely on that: with redigo, they
// call Send and Flush. So commands for which no Read comes run in the background, or in Close.

// The commands wait for a Read for readGrace. Only a Read brings their deadline and shows that a pipeline is complete, and a busy
// process may take its time. A client that has said HELLO, as go-redis v9 does, almost certainly reads, so it gets longer.
const readGrace, readGraceAfterHello = 10 * time.Millisecond, time.Second

// unread is the state of those commands. Conn.mu guards it.
type unread struct {
	saidHello bool
	timer     *time.Timer // calls runUnread; nil before the first command
	timerSet  bool

	cancel context.CancelFunc // of the commands that run without a Read; nil if there are none
	blocks bool               // one of the running commands may block, with or without a Read

	// duplex says that a Write has come during a Read. So a goroutine of its own reads, and no writer waits for its reply.
	duplex bool

	// split says that commands have run without a Read, and their replies are not read yet. The next commands may then be the
	// rest of their pipeline. A nil reply of the first part cannot be replaced by an error if a command of the rest fails.
	split bool
}

// expectRead makes sure that the pending commands run even if nobody reads. c.mu must be locked.
func (c *Conn) expectRead() {
	u := &c.unread
	if len(c.pending) == 0 || u.timerSet {
		return
	}
	grace := readGrace
	if u.saidHello {
		grace = readGraceAfterHello
	}
	if u.timer == nil {
		u.timer = time.AfterFunc(grace, c.runUnread)
	} else {
		u.timer.Reset(grace)
	}
	u.timerSet = true
}

// takePending returns the pending commands, which the caller must run. c.mu must be locked.
func (c *Conn) takePending() []redis.Cmder {
	if u := &c.unread; u.timerSet {
		u.timer.Stop()
		u.timerSet = false
	}
	cmds := c.pending
	c.pending, c.unread.blocks = nil, firstBlocking(cmds) < len(cmds)
	return cmds
}

// runUnread is called by the timer. If other commands are running, it tries again later.
func (c *Conn) runUnread() {
	select {
	case c.running <- struct{}{}:
		defer func() { <-c.running }()
		c.runWithoutRead()
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unread.timerSet = false
		if c.life.Err() == nil {
			c.expectRead()
		}
	}
}

// runWithoutRead runs the pending commands, and keeps their replies for a later Read. The caller must have filled c.running.
func (c *Conn) runWithoutRead() {
	ctx, cancel := context.WithCancel(c.life)
	defer cancel()
	c.mu.Lock()
	cmds := c.takePending()
	if len(cmds) == 0 || ctx.Err() != nil {
		c.mu.Unlock()
		return
	}
	c.unread.cancel, c.unread.split = cancel, true
	c.mu.Unlock()

	replies, _ := c.session.answer(ctx, nil, cmds, false) // only a command that is alone can break the connection
	c.replies.Write(replies)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.unread.cancel, c.unread.blocks = nil, false
}

// firstBlocking returns the position of the first command that may block, or len(cmds). None does in a transaction.
func firstBlocking(cmds []redis.Cmder) int {
	inTransaction := false
	for i, cmd := range cmds {
		switch name := cmd.Name(); {
		case name == "multi", name == "exec", name == "discard":
			inTransaction = name == "multi"
		case !inTransaction && command.Blocks(cmd.Args()):
			return i
		}
	}
	return len(cmds)
}

// beginRead fills c.running for a Read. If commands are running without a Read, they now get its deadline.
func (c *Conn) beginRead() error {
	c.mu.Lock()
	if c.lingers {
		c.mu.Unlock()
		return net.ErrClosed
	}
	c.reads++
	cancel, deadline := c.unread.cancel, c.readDeadline
	c.mu.Unlock()
	if cancel != nil && !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), cancel).Stop()
	}
	c.running <- struct{}{}
	return nil
}

func (c *Conn) endRead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads--
	c.unread.blocks = false
	if c.replies.Len() == 0 && len(c.pending) == 0 {
		c.unread.split = false
	}
	<-c.running
}

// linger is the first part of Close. It runs the commands that were written, up to the first that may block: a server drops that
// one with its connection. But a client that waits for the reply closes the connection to cancel its call.
func (c *Conn) linger() {
	c.mu.Lock()
	u := &c.unread
	c.pending = c.pending[:firstBlocking(c.pending)]
	lingers := len(c.pending) > 0 || u.cancel != nil
	if c.reads > 0 {
		lingers = u.duplex && c.pubsub == nil
	}
	lingers = lingers && !u.blocks
	c.lingers = c.lingers || lingers
	c.mu.Unlock()
	if lingers {
		c.wake()
		c.running <- struct{}{}
		defer func() { <-c.running }()
		c.runWithoutRead()
	}
}
