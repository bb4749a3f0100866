// Package busnet connects a [bus.Machine] to a network. It only dials, reads and writes; the Machine makes
// all protocol decisions.
package busnet

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
)

// A Driver performs the actions of one Machine. Each link has a goroutine that reads and a goroutine that writes.
type Driver struct {
	// Context limits the lifetime of the links. When it is canceled, the Driver closes them all.
	Context context.Context

	// Dial connects to the bus port of another node.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Go starts a goroutine that the node's Close will wait for. It returns false if the node is already
	// closed.
	Go func(func()) bool

	// Step calls the function with exclusive access to the Machine, and then passes the resulting actions to Perform.
	// It returns false if the node is closed.
	Step func(func(*bus.Machine)) bool

	// BufferLimit is the value of cluster-link-sendbuf-limit, or 0 for no limit. The Driver closes a link whose unsent
	// bytes exceed the limit. OverLimit counts the links that were closed for this reason.
	//
	// The lock that guards the Machine also guards both fields.
	BufferLimit, OverLimit int64
}

// A connection holds the Driver's state for one bus.Link.
type connection struct {
	ctx    context.Context
	close  context.CancelFunc
	wake   chan struct{}
	unsent atomic.Int64

	mu    sync.Mutex
	queue []*bus.Message
}

func (d *Driver) attach(l *bus.Link) *connection {
	c := &connection{wake: make(chan struct{}, 1)}
	c.ctx, c.close = context.WithCancel(d.Context)
	l.Conn = c
	return c
}

// Unsent returns the number of bytes that wait to be written to a link.
func Unsent(l *bus.Link) int64 { return l.Conn.(*connection).unsent.Load() }

// Perform starts the actions. It never waits for the network.
func (d *Driver) Perform(actions []bus.Action) {
	for _, a := range actions {
		switch a.Kind {
		case bus.Dial:
			c, to := d.attach(a.Link), a.Link.Target()
			d.Go(func() { d.dial(a.Link, c, net.JoinHostPort(to.IP, strconv.Itoa(int(to.BusPort)))) })
		case bus.Send:
			d.send(a.Link.Conn.(*connection), a.Message)
		case bus.Close:
			a.Link.Conn.(*connection).close()
		}
	}
}

func (d *Driver) send(c *connection, msg *bus.Message) {
	if c.ctx.Err() != nil {
		return
	}
	if d.BufferLimit > 0 && c.unsent.Load() > d.BufferLimit {
		d.OverLimit++
		c.close()
		return
	}
	c.unsent.Add(int64(msg.Size()))
	c.mu.Lock()
	c.queue = append(c.queue, msg)
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (d *Driver) dial(l *bus.Link, c *connection, addr string) {
	if conn, err := d.Dial(c.ctx, addr); err == nil {
		d.Step(func(m *bus.Machine) { m.Connected(l) })
		d.exchange(l, c, conn)
	}
	c.close()
	d.Step(func(m *bus.Machine) { m.Disconnected(l) })
}

// Accept serves the connections of a listener until the listener is closed.
func (d *Driver) Accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		d.Serve(conn)
	}
}

// Serve serves a connection that another node has dialled. It returns at once.
func (d *Driver) Serve(conn net.Conn) {
	if !d.Go(func() { d.serve(conn) }) {
		_ = conn.Close()
	}
}

func (d *Driver) serve(conn net.Conn) {
	var l *bus.Link
	var c *connection
	if !d.Step(func(m *bus.Machine) {
		l = m.Accept(&bus.Endpoints{Local: host(conn.LocalAddr()), Remote: host(conn.RemoteAddr())})
		c = d.attach(l)
	}) {
		_ = conn.Close()
		return
	}
	d.exchange(l, c, conn)
	d.Step(func(m *bus.Machine) { m.Disconnected(l) })
}

func host(addr net.Addr) string {
	host, _, _ := net.SplitHostPort(addr.String())
	return host
}

// exchange passes messages in both directions until the link ends.
func (d *Driver) exchange(l *bus.Link, c *connection, conn net.Conn) {
	defer c.close()
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(c.ctx, func() { _ = conn.Close() })
	defer stop()
	d.Go(func() { c.write(conn) })
	for {
		msg, err := bus.Read(conn)
		if err != nil || !d.Step(func(m *bus.Machine) { m.Receive(l, msg) }) {
			return
		}
	}
}

func (c *connection) write(conn net.Conn) {
	defer c.close()
	for {
		select {
		case <-c.wake:
		case <-c.ctx.Done():
			return
		}
		c.mu.Lock()
		queue := c.queue
		c.queue = nil
		c.mu.Unlock()
		for _, msg := range queue {
			n, err := conn.Write(msg.Append(make([]byte, 0, msg.Size())))
			if err != nil {
				return
			}
			c.unsent.Add(-int64(n))
		}
	}
}
