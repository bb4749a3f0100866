package transport

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// A Gate can interrupt connections: while the gate is shut, no data passes. The
// method [Link.Wrap] adds gates to a connection. Several connections can share
// one Gate. A Gate is safe for concurrent use. The zero Gate and a nil *Gate
// are open.
type Gate struct {
	shut atomic.Bool // written only while mu is held

	mu     sync.Mutex
	opened chan struct{} // closed by Open; nil while the gate is open
	conns  map[*gatedConn]struct{}
}

// NewGate returns an open gate.
func NewGate() *Gate { return new(Gate) }

// Shut shuts the gate. Data that was sent before still arrives. If a Write is in progress, its
// data still arrives too.
func (g *Gate) Shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
		g.shut.Store(true)
	}
}

// Open opens the gate. Data that was sent while the gate was shut is now delivered.
func (g *Gate) Open() {
	for _, conn := range g.open() {
		conn.gateOpened()
	}
}

// open opens the gate and returns the connections that must be notified.
func (g *Gate) open() []*gatedConn {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		return nil
	}
	close(g.opened)
	g.opened = nil
	g.shut.Store(false)
	return slices.Collect(maps.Keys(g.conns))
}

// IsShut reports whether the gate is shut.
func (g *Gate) IsShut() bool { return g != nil && g.shut.Load() }

// Wait waits until the gate is open. If ctx ends first, it returns the error of ctx.
func (g *Gate) Wait(ctx context.Context) error {
	for g.IsShut() {
		select {
		case <-g.opening():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// opening returns a channel that is closed when the gate opens. If the gate is open now, the channel is
// already closed.
func (g *Gate) opening() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		return g.opened
	}
	open := make(chan struct{})
	close(open)
	return open
}

// add registers conn, so that conn.gateOpened is called when the gate opens.
func (g *Gate) add(conn *gatedConn) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.conns == nil {
		g.conns = make(map[*gatedConn]struct{})
	}
	g.conns[conn] = struct{}{}
}

func (g *Gate) remove(conn *gatedConn) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.conns, conn)
}
