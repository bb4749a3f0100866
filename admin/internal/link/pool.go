// Package link sends commands to single nodes. Unlike the client, it follows no redirection and repeats no command. It
// also reaches nodes that serve no slots, and it checks the ID of a node on each new connection.
package link

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
)

// ErrClosed means that the pool was closed.
var ErrClosed = retry.Finalf("the Admin is closed")

// maxIdle is how long an unused connection stays in the pool.
const maxIdle = time.Minute

// A Pool keeps the idle connections to all nodes. It is safe for concurrent use.
type Pool struct {
	Dial        func(ctx context.Context, addr string) (net.Conn, error)
	Credentials func(ctx context.Context) (username, password string, err error)
	Timeout     time.Duration // default of Peer.Timeout

	passwordless sync.Map // the addresses of nodes that refuse AUTH, because they have no password

	mu     sync.Mutex
	idle   map[endpoint]*Conn
	closed bool
}

type endpoint struct {
	addr, id string
	db       int // the database that the connection has selected
	beside   int // see Peer.Beside
}

// Peer returns a Peer for the node at addr. The node must have the given ID. If id is empty, the ID is not checked.
func (p *Pool) Peer(addr, id string) Peer {
	return Peer{pool: p, addr: addr, id: id, Timeout: p.Timeout}
}

// Close closes the idle connections. Connections that are in use close when their commands end.
func (p *Pool) Close() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	p.mu.Unlock()
	for _, c := range idle {
		c.Close()
	}
}

// Trim closes the connections that were not used for a while, such as those to nodes that have left.
func (p *Pool) Trim() {
	p.closeIdle(func(_ endpoint, c *Conn) bool { return time.Since(c.idleSince) > maxIdle })
}

func (p *Pool) closeIdle(selects func(endpoint, *Conn) bool) {
	var old []*Conn
	p.mu.Lock()
	for e, c := range p.idle {
		if selects(e, c) {
			old = append(old, c)
			delete(p.idle, e)
		}
	}
	p.mu.Unlock()
	for _, c := range old {
		c.Close()
	}
}

// take returns the idle connection to e, or nil.
func (p *Pool) take(e endpoint) (*Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	c := p.idle[e]
	delete(p.idle, e)
	return c, nil
}

// keep stores c as the idle connection to e, and reports whether it did. If the result is false, the caller must close
// c.
func (p *Pool) keep(e endpoint, c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.idle[e] != nil {
		return false
	}
	if p.idle == nil {
		p.idle = map[endpoint]*Conn{}
	}
	p.idle[e], c.idleSince = c, time.Now()
	return true
}

// CloseUnidentified closes the idle connections of the peers that have no ID.
func (p *Pool) CloseUnidentified() {
	p.closeIdle(func(e endpoint, _ *Conn) bool { return e.id == "" })
}
