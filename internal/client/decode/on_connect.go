package decode

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// OnConnect adapts the OnConnect of go-redis to a handshake.
func OnConnect(f func(context.Context, *redis.Conn) error) func(context.Context, *conn.Conn, resp.Protocol) error {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, c *conn.Conn, p resp.Protocol) error { return runOnConnect(ctx, f, c, p) }
}

// runOnConnect calls f with a redis.Conn that sends its commands over c.
//
// Only a go-redis client can create a redis.Conn. So the function creates a temporary go-redis client whose dialer
// returns c. This costs one extra round trip, because go-redis begins with its own HELLO.
func runOnConnect(ctx context.Context, f func(context.Context, *redis.Conn) error, c *conn.Conn, protocol resp.Protocol) error {
	dialed := false
	opts := OfflineOptions(func() (net.Conn, error) {
		if dialed {
			return nil, net.ErrClosed // go-redis dials again only if c has failed, and the handshake cannot continue on another connection
		}
		dialed = true
		return &clientConn{ctx: ctx, c: c}, nil
	})
	opts.Protocol, opts.ContextTimeoutEnabled = int(protocol), true
	client := redis.NewClient(opts)
	defer client.Close()
	cn := client.Conn()
	defer cn.Close()
	return f(ctx, cn)
}

// A clientConn lets a go-redis client use a conn.Conn as its network connection. It is not safe for concurrent use.
type clientConn struct {
	ctx context.Context
	c   *conn.Conn

	written  conn.RequestBatch // requests that the next Read sends
	scanned  int               // number of bytes of written.Request that belong to complete requests
	scanner  resp.Scanner
	replies  []byte // received bytes that Read has not returned yet
	deadline time.Time
}

// Write only stores the requests in a buffer. They are sent later, by the method Read.
func (c *clientConn) Write(p []byte) (int, error) {
	x := &c.written
	x.Request = append(x.Request, p...)
	for c.scanned < len(x.Request) {
		n, complete, err := c.scanner.Scan(x.Request[c.scanned:]) // a request is a RESP array, so the reply scanner can parse it
		if err != nil {
			return 0, err
		}
		c.scanned += n
		if complete {
			x.Ends = append(x.Ends, c.scanned)
		}
	}
	return len(p), nil
}

func (c *clientConn) Read(p []byte) (int, error) {
	if len(c.replies) == 0 {
		if err := c.exchange(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.replies)
	c.replies = c.replies[n:]
	return n, nil
}

// exchange sends the collected requests and waits for all replies.
func (c *clientConn) exchange() error {
	if len(c.written.Ends) == 0 {
		return os.ErrDeadlineExceeded // no complete request was written, so no reply will arrive
	}
	x := &conn.RequestBatch{Request: c.written.Request, Ends: c.written.Ends}
	c.written.Request, c.written.Ends, c.scanned = nil, nil, 0
	ctx := c.ctx
	if !c.deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, c.deadline)
		defer cancel()
	}
	if err := c.c.Do(ctx, x); err != nil {
		return err
	}
	for i := range x.Answered() {
		c.replies = append(c.replies, x.Reply(i)...)
	}
	return nil
}

// SetReadDeadline sets the time until which a Read waits for data.
func (c *clientConn) SetReadDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

func (c *clientConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *clientConn) SetWriteDeadline(time.Time) error { return nil } // Write does not wait

// Close does nothing, because the connection stays open after OnConnect.
func (c *clientConn) Close() error { return nil }

func (c *clientConn) LocalAddr() net.Addr  { return new(net.TCPAddr) }
func (c *clientConn) RemoteAddr() net.Addr { return new(net.TCPAddr) }
