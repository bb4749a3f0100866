//go:build integration

package harness

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// A Disturbance is a network fault that a test injects. The fault starts on a connection when the client writes a
// given trigger text to that connection.
type Disturbance struct {
	text    string        // the trigger text, in lower case
	arrived chan struct{} // receives a value for each reply that arrives on a disturbed connection
	release chan struct{} // replies wait until this channel is closed; nil if replies do not wait
	cut     int           // if not 0: once this many bytes have been sent on the connection, the next Write breaks it
}

// HoldReplies delays replies until Release is called. It affects each connection on which the client later
// writes the given text.
func (n *Network) HoldReplies(text string) *Disturbance {
	return n.disturb(&Disturbance{text: text, release: make(chan struct{})})
}

// CutBeforeReply breaks the next connection on which the client writes the given text. The connection closes
// when the reply arrives, so the command has run but the client does not get the reply.
func (n *Network) CutBeforeReply(text string) { n.disturb(&Disturbance{text: text}) }

// CutWithinRequest breaks the next connection on which the client writes the given text. The connection
// closes before the second Write of the request, so the node receives only part of the request.
func (n *Network) CutWithinRequest(text string) { n.disturb(&Disturbance{text: text, cut: 1}) }

func (n *Network) disturb(d *Disturbance) *Disturbance {
	d.arrived = make(chan struct{}, 100)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mustTap()
	n.disturbance = d
	return d
}

// Await waits until a reply arrives on a connection that d affects.
func (d *Disturbance) Await(t *testing.T) {
	t.Helper()
	select {
	case <-d.arrived:
	case <-time.After(Timeout):
		t.Fatalf("no reply to %q has arrived", d.text)
	}
}

// Release delivers the replies that HoldReplies has delayed, and all later replies.
func (n *Network) Release(d *Disturbance) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.disturbance == d {
		n.disturbance = nil
	}
	close(d.release)
}

const (
	largeWrite    = 64 << 10
	throttledRead = 64 << 10
)

// HoldLargeWrites delays each Write of more than 64 KiB until the function `release` is called, as if the
// node did not read from the connection.
func (n *Network) HoldLargeWrites() (release func()) {
	held := make(chan struct{})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mustTap()
	n.largeWrites = held
	return func() { close(held) }
}

// heldWrites returns the channel that a Write of p must wait for, or nil if the Write does not have
// to wait.
func (n *Network) heldWrites(p []byte) chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(p) <= largeWrite {
		return nil
	}
	return n.largeWrites
}

// Throttle makes clients wait a millisecond for every 64 KiB that they read.
func (n *Network) Throttle() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mustTap()
	n.throttled.Store(true)
}

// conn wraps a client's connection. It does not implement syscall.Conn, so the client cannot access the socket
// directly and bypass Read and Write.
type conn struct {
	net.Conn
	network *Network
	addr    string
	closing sync.Once
	closed  chan struct{}

	disturbance *Disturbance // guarded by network.mu
	sent        int          // bytes written so far; guarded by network.mu
}

func (c *conn) Close() error {
	c.closing.Do(func() {
		close(c.closed)
		c.network.mu.Lock()
		defer c.network.mu.Unlock()
		c.network.open[c.addr]--
	})
	return c.Conn.Close()
}

func (c *conn) Write(p []byte) (int, error) {
	if c.record(p) {
		_ = c.Close()
		return 0, io.ErrClosedPipe
	}
	if held := c.network.heldWrites(p); held != nil {
		select {
		case <-held:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	return c.Conn.Write(p)
}

// record saves the data of a Write. It reports whether the test wants the connection to break at this Write.
func (c *conn) record(p []byte) (breaks bool) {
	text := string(p)
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	n.writes = append(n.writes, text)
	if d := n.disturbance; d != nil && c.disturbance == nil && strings.Contains(strings.ToLower(text), d.text) {
		c.disturbance = d
		if d.release == nil {
			n.disturbance = nil // this disturbance is for one connection only
		}
	}
	breaks = c.disturbance != nil && c.disturbance.cut > 0 && c.sent >= c.disturbance.cut
	c.sent += len(p)
	return breaks
}

func (c *conn) Read(p []byte) (int, error) {
	if c.network.throttled.Load() {
		time.Sleep(time.Millisecond)
		p = p[:min(len(p), throttledRead)]
	}
	n, err := c.Conn.Read(p)
	c.network.mu.Lock()
	d := c.disturbance
	c.network.mu.Unlock()
	if d == nil || n == 0 || d.cut > 0 {
		return n, err
	}
	d.arrived <- struct{}{}
	if d.release == nil {
		_ = c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	select {
	case <-d.release:
	case <-c.closed:
	}
	return n, err
}
