package bridge

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// A Conn is a connection in memory to a Backend. Write collects commands, and Read runs them. So a Conn needs no
// goroutine, and a pipeline reaches the Backend whole, however many writes it takes. If no Read comes, see unread.go.
//
// From the first command of pub/sub on, a Conn passes requests and replies to and from Backend.DialPubSub.
type Conn struct {
	backend Backend
	life    context.Context // ends when the connection is closed
	end     context.CancelFunc
	changed chan struct{} // wakes a Read that has nothing to run

	mu            sync.Mutex   // guards the fields of this group
	written       bytes.Reader // the argument of the running Write
	requests      *resp.Reader // reads from `written`
	pending       []redis.Cmder
	pubsub        net.Conn // nil before the first command of pub/sub
	readDeadline  time.Time
	writeDeadline time.Time
	unread        unread
	reads         int  // running calls of Read
	lingers       bool // Close runs the last commands

	running chan struct{} // guards the fields of this group; full during Read, and while commands run without one
	session session
	replies bytes.Buffer
	broken  error // every later Read returns it, because go-redis ignores the error of its first look for push messages
}

var _ net.Conn = (*Conn)(nil)

// keptBytes is the size of the largest buffer that an idle connection keeps, because a pool may have a thousand of them.
const keptBytes = 64 << 10

// NewConn returns a connection to b. `protocol` and db are the protocol and the database that b uses with its servers.
func NewConn(b Backend, protocol resp.Protocol, db int) *Conn {
	c := &Conn{backend: b, changed: make(chan struct{}, 1), running: make(chan struct{}, 1)}
	// The values of a caller's context do not reach a connection, so any read may be meant to bypass the cache.
	c.life, c.end = context.WithCancel(redis.WithoutCache(context.Background()))
	c.requests = resp.NewReader(&c.written)
	c.requests.KeptBytes = keptBytes
	c.session = session{backend: b, life: c.life, protocol: protocol, db: db, spoken: resp.RESP2}
	return c
}

// Write accepts requests, which may be split anywhere. After an error the connection is closed, and the commands that
// have not begun to run never do.
func (c *Conn) Write(p []byte) (int, error) {
	if c.life.Err() != nil {
		return 0, net.ErrClosed
	}
	pubsub, forPubSub, err := c.collect(p)
	c.wake()
	if err == nil && len(forPubSub) > 0 {
		_, err = pubsub.Write(forPubSub) // waits for the nodes, so c.mu must not be locked
	}
	if err != nil {
		c.end()
		return 0, err
	}
	return len(p), nil
}

// collect adds the commands in p to c.pending. It returns the requests for pub/sub, and their connection.
func (c *Conn) collect(p []byte) (pubsub net.Conn, forPubSub []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unread.duplex = c.unread.duplex || c.reads > 0
	c.written.Reset(p)
	defer c.written.Reset(nil)
	var previous []any
	for {
		words, ok, err := c.requests.Next()
		if err != nil {
			c.pending = nil
			return nil, nil, fmt.Errorf("slotmesh: malformed or oversized request: %w", err)
		}
		if !ok {
			if c.requests.Fill() == io.EOF { // Next reports all other errors
				c.expectRead()
				return c.pubsub, forPubSub, nil
			}
			continue
		}
		cmd := newCommand(c.life, words, previous)
		previous = cmd.Args()
		if err := c.admit(cmd.Name()); err != nil {
			c.pending = nil
			return nil, nil, err
		}
		if c.pubsub == nil {
			c.pending = append(c.pending, cmd)
		} else {
			forPubSub, _ = resp.AppendRequest(forPubSub, cmd.Args()) // strings can always be encoded
		}
	}
}

// admit begins pub/sub if the command needs it. It returns an error for a command that cannot be refused with a reply,
// because the replies would then reach the wrong callers. c.mu must be locked.
func (c *Conn) admit(name string) error {
	c.unread.saidHello = c.unread.saidHello || name == "hello"
	switch name {
	case "monitor": // go-redis reads no reply to it, and returns the connection to its pool
		return fmt.Errorf("slotmesh: %w: MONITOR concerns one node: use a redis.Client of its own for the node", routing.ErrUnsupported)
	case "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe":
		if c.pubsub == nil {
			return c.beginPubSub()
		}
	case "ping", "client": // redis.PubSub sends these too
	default:
		if c.pubsub != nil { // the caller would take a message for its reply
			return fmt.Errorf("slotmesh: %w: this connection was used for pub/sub: send other commands on a new one", routing.ErrUnsupported)
		}
	}
	return nil
}

func (c *Conn) beginPubSub() error {
	pubsub, err := c.backend.DialPubSub()
	if err != nil {
		return err
	}
	c.pubsub = pubsub
	context.AfterFunc(c.life, func() { _ = pubsub.Close() })
	if err := pubsub.SetWriteDeadline(c.writeDeadline); err != nil {
		return err
	}
	return pubsub.SetReadDeadline(c.readDeadline)
}

// Read returns replies. If it has none, it first runs all commands that were written, with the read deadline as the
// deadline of their context.
func (c *Conn) Read(p []byte) (int, error) {
	if err := c.beginRead(); err != nil {
		return 0, err
	}
	defer c.endRead()
	for c.replies.Len() == 0 {
		c.mu.Lock()
		cmds, whole, pubsub, deadline, lingers := c.takePending(), !c.unread.split, c.pubsub, c.readDeadline, c.lingers
		c.mu.Unlock()

		switch {
		case c.broken != nil:
			return 0, c.broken
		case len(cmds) > 0 && c.life.Err() == nil:
			c.broken = c.run(cmds, whole, deadline)
		case pubsub != nil:
			return pubsub.Read(p)
		case lingers:
			return 0, net.ErrClosed
		default:
			if err := c.await(deadline); err != nil {
				return 0, err
			}
		}
	}
	n, err := c.replies.Read(p)
	if c.replies.Len() == 0 && c.replies.Cap() > keptBytes {
		c.replies = bytes.Buffer{}
	}
	return n, err
}

// run fills the empty c.replies with the replies to cmds. If the session returns an error instead, run closes the
// connection, so that no later caller can write to it and then read that error.
func (c *Conn) run(cmds []redis.Cmder, whole bool, deadline time.Time) error {
	ctx := c.life
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	c.replies.Reset()
	replies, err := c.session.answer(ctx, c.replies.AvailableBuffer(), cmds, whole)
	if err != nil {
		c.end()
		return err
	}
	c.replies = *bytes.NewBuffer(replies)
	return nil
}

// await waits for a command or for a new deadline.
func (c *Conn) await(deadline time.Time) error {
	var expired <-chan time.Time
	if !deadline.IsZero() {
		expired = time.After(time.Until(deadline))
	}
	select {
	case <-c.changed:
		return nil
	case <-expired:
		return os.ErrDeadlineExceeded
	case <-c.life.Done():
		return net.ErrClosed
	}
}

func (c *Conn) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// SetReadDeadline sets the deadline of Read. Commands that are already running keep their deadline.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	if c.pubsub != nil {
		return c.pubsub.SetReadDeadline(t)
	}
	c.wake()
	return nil
}

// SetWriteDeadline limits how long Write waits for new subscriptions. Other writes never wait.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeDeadline = t
	if c.pubsub != nil {
		return c.pubsub.SetWriteDeadline(t)
	}
	return nil
}

// SetDeadline sets the deadlines of Read and Write.
func (c *Conn) SetDeadline(t time.Time) error {
	if err := c.SetWriteDeadline(t); err != nil {
		return err
	}
	return c.SetReadDeadline(t)
}

// Close first runs the commands for which no Read has come. It cancels those whose writer waits in Read, and ends the subscriptions and a
// WATCH, without waiting for them.
func (c *Conn) Close() error {
	c.linger()
	c.end()
	return nil
}

// LocalAddr returns a placeholder.
func (c *Conn) LocalAddr() net.Addr { return &net.UnixAddr{Net: "memory", Name: "slotmesh"} }

// RemoteAddr returns a placeholder.
func (c *Conn) RemoteAddr() net.Addr { return c.LocalAddr() }
