package node

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A fakeNode is the fake server to which the Pool under test connects. The test decides how it serves each connection.
type fakeNode struct {
	t     *testing.T
	dials atomic.Int32

	mu          sync.Mutex
	dialInstead func(ctx context.Context) (net.Conn, error) // if not nil, dialFake calls it instead of the method `accept`
	serve       func(*conntest.Peer)                        // serves one connection; default: Peer.Echo
	conns       []*conntest.Peer
}

// newFakeNode returns a node and a Pool that connects to it.
func newFakeNode(t *testing.T, opts PoolOptions) (*fakeNode, *Pool) {
	t.Helper()
	n := &fakeNode{t: t, serve: (*conntest.Peer).Echo}
	opts.Dial = n.dialFake
	p := NewPool(opts)
	t.Cleanup(func() {
		p.Close()
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, c := range n.conns {
			_ = c.Close()
		}
	})
	return n, p
}

// dialFake is used as PoolOptions.Dial.
func (n *fakeNode) dialFake(ctx context.Context) (net.Conn, error) {
	n.dials.Add(1)
	n.mu.Lock()
	dial := n.dialInstead
	n.mu.Unlock()
	if dial != nil {
		return dial(ctx)
	}
	return n.accept(), nil
}

// accept creates a connection that the node serves, and returns the client's side of it.
func (n *fakeNode) accept() net.Conn {
	client, c := conntest.Pipe()
	n.mu.Lock()
	n.conns = append(n.conns, c)
	serve := n.serve
	n.mu.Unlock()
	go func() {
		serve(c)
		_ = c.Close()
	}()
	return client
}

// setServe sets the function that serves later connections.
func (n *fakeNode) setServe(serve func(*conntest.Peer)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.serve = serve
}

// setDial sets the function that is called for later dials. If it is nil, the node accepts the
// connections.
func (n *fakeNode) setDial(dial func(ctx context.Context) (net.Conn, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialInstead = dial
}

func refuseDial(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED }

// getShared returns a shared connection, and waits for it if necessary.
func getShared(ctx context.Context, p *Pool) (*Conn, error) {
	c, opening := p.Shared(ReadLane)
	if opening != nil {
		return opening.Wait(ctx)
	}
	return c, nil
}

// getBorrowed borrows a connection, and waits for it if necessary.
func getBorrowed(ctx context.Context, p *Pool) (*Conn, error) {
	c, opening, _ := p.borrow(Reading, Demand{})
	if opening != nil {
		return opening.Wait(ctx)
	}
	return c, nil
}

func mustShare(t *testing.T, p *Pool) *Conn {
	t.Helper()
	c, err := getShared(t.Context(), p)
	require.NoError(t, err)
	return c
}

func mustBorrow(t *testing.T, p *Pool) *Conn {
	t.Helper()
	c, err := getBorrowed(t.Context(), p)
	require.NoError(t, err)
	return c
}
