//go:build integration

package harness

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// DialFunc opens connections, as Options.Dialer does.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Network opens the connections of clients. It counts them, records the data that clients write, and
// disturbs the connections when a test asks for it. Its methods are safe for concurrent use.
type Network struct {
	dialer DialFunc

	mu           sync.Mutex
	misdirected  map[string]string // the next dial of addr connects to misdirected[addr] instead
	refused      map[string]int    // for each address, how many of the next dials will be refused
	hanging      map[string]bool
	dials        map[string]int
	failures     map[string]int // address -> number of failed dials
	open         map[string]int
	writes       []string
	smallBuffers bool
	unwrapped    bool
	conns        []net.Conn    // connections that ResetOne can reset; some may be closed
	disturbance  *Disturbance  // applies to connections on which the client writes disturbance.text
	largeWrites  chan struct{} // large writes wait until this channel is closed; nil if they do not wait
	throttled    atomic.Bool
	answer       func(addr string, args []string) string // the function that was passed to Intercept

	holdDials bool
	heldDials []chan struct{} // each channel is closed when its dial may continue
}

// NewNetwork returns a network separate from c.Network, so that a test can observe the connections of a
// single client. Connect that client with the option [Network.Use].
func (c *Cluster) NewNetwork() *Network {
	return &Network{
		dialer: c.Dialer, misdirected: make(map[string]string), refused: make(map[string]int), hanging: make(map[string]bool), failures: make(map[string]int),
		dials: make(map[string]int), open: make(map[string]int),
	}
}

// Use is an option for Connect: the client connects through the network n.
func (n *Network) Use(o *slotmesh.Options) { o.Dialer = n.Dial }

// Dial opens a connection to addr through the network. It can be used as Options.Dialer.
func (n *Network) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := n.connect(ctx, network, addr)
	if err != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.failures[addr]++
	}
	return conn, err
}

func (n *Network) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	if n.hangs(addr) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	to, held, err := n.beginDial(addr)
	if held != nil {
		<-held
		ctx = context.WithoutCancel(ctx)
	}
	if err != nil {
		return nil, err
	}
	inner, err := n.dialer(ctx, network, to)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.smallBuffers {
		if err := inner.(*net.TCPConn).SetWriteBuffer(4 << 10); err != nil {
			return nil, err
		}
	}
	if answer := n.answer; answer != nil {
		inner = intercept(inner, func(args []string) string { return answer(addr, args) })
	}
	n.conns = append(n.conns, inner)
	if n.unwrapped {
		return inner, nil
	}
	n.open[addr]++
	return &conn{Conn: inner, network: n, addr: addr, closed: make(chan struct{})}, nil
}

// beginDial decides what happens to a dial of addr. It returns the address to connect to.
// If the dial must be delayed, it also returns a channel to wait for.
func (n *Network) beginDial(addr string) (to string, held chan struct{}, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dials[addr]++
	if n.holdDials {
		held = make(chan struct{})
		n.heldDials = append(n.heldDials, held)
	}
	if n.refused[addr] > 0 {
		n.refused[addr]--
		err = errors.New("no route")
	}
	to = addr
	if elsewhere, ok := n.misdirected[addr]; ok {
		delete(n.misdirected, addr)
		to = elsewhere
	}
	return to, held, err
}

// Misdirect makes the next dial of addr connect to another node.
func (n *Network) Misdirect(addr, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.misdirected[addr] = to
}

// Refuse makes the next dials of addr fail. The second parameter says how many.
func (n *Network) Refuse(addr string, dials int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused[addr] = dials
}

// HangDials makes each dial of addr wait until its context ends, and then fail.
func (n *Network) HangDials(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hanging[addr] = true
}

func (n *Network) hangs(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hanging[addr]
}

// HoldDials makes all dials wait until ReleaseDials, even if their contexts end.
func (n *Network) HoldDials() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holdDials = true
}

// LetNewDials ends the effect of HoldDials for new dials. Dials that are already blocked stay blocked.
func (n *Network) LetNewDials() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holdDials = false
}

// ReleaseDials undoes HoldDials. The blocked dials continue, and new dials are no longer blocked.
func (n *Network) ReleaseDials() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holdDials = false
	for _, held := range n.heldDials {
		close(held)
	}
	n.heldDials = nil
}

// SmallBuffers gives new connections small socket buffers, so that a Write soon blocks if the node does not
// read.
func (n *Network) SmallBuffers() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.smallBuffers = true
}

// Unwrap makes Dial return the underlying connections without a wrapper, so that clients can inspect their sockets.
// The Network then no longer sees the data. It can only count dials and reset connections.
func (n *Network) Unwrap() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unwrapped = true
}

// mustTap ends a test that asks for what only wrapped connections can do. n.mu must be locked.
func (n *Network) mustTap() {
	if n.unwrapped {
		panic("the network does not see the data of its connections: set Config.Tap")
	}
}

// ResetOne resets one open connection, and reports whether there was an open connection.
func (n *Network) ResetOne(random *rand.Rand) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(n.conns) > 0 {
		i, last := random.IntN(len(n.conns)), len(n.conns)-1
		conn := n.conns[i]
		n.conns[i], n.conns = n.conns[last], n.conns[:last]
		if transport.Reset(conn) == nil { // an error means that the client has closed the connection
			return true
		}
	}
	return false
}

// Dials returns how often addr was dialed.
func (n *Network) Dials(addr string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials[addr]
}

// FailedDials returns the number of failed dials of addr.
func (n *Network) FailedDials(addr string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failures[addr]
}

// Open returns the number of open connections to addr.
func (n *Network) Open(addr string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mustTap()
	return n.open[addr]
}

// Written returns the data of each net.Conn.Write call that contained the given text.
// Pass the text in lower case, because the recorded data is converted to lower case.
func (n *Network) Written(text string) (found []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mustTap()
	for _, write := range n.writes {
		if write = strings.ToLower(write); strings.Contains(write, text) {
			found = append(found, write)
		}
	}
	return found
}

// HasWritten returns a condition for Eventually: it is true when a client has written the given
// text.
func (n *Network) HasWritten(text string) func() bool {
	return func() bool { return len(n.Written(text)) > 0 }
}
