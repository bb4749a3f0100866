// Package eventloop gives an embedded node a limited processor, so that a test can overload it in virtual time.
package eventloop

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// Costly is the byte of a request that takes time at a Loop.
const Costly = "#"

// A Loop stands between the clients and a node. Like Redis, it takes up to 16 KiB from each connection, runs all of
// that, and only then lets the replies go.
type Loop struct {
	Cost      atomic.Int64 // nanoseconds for each Costly byte
	Neighbour atomic.Bool  // another client runs a script of 30 to 80 ms in each turn
	Even      atomic.Bool  // that script always takes 50 ms
	Ran       atomic.Int64 // Costly bytes

	wake   chan struct{}
	mu     sync.Mutex
	conns  []*conn
	chores []chore
}

// Start returns a Loop that runs until ctx ends.
func Start(ctx context.Context, seed uint64) *Loop {
	l := &Loop{wake: make(chan struct{}, 1)}
	go l.run(ctx, rand.New(rand.NewPCG(seed, 0)))
	return l
}

// Wrap returns a connection whose requests pass the Loop before they reach nc.
func (l *Loop) Wrap(nc net.Conn) net.Conn {
	c := &conn{Conn: nc, loop: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, c)
	return c
}

// A chore is work that no request asks for.
type chore struct {
	takes time.Duration
	done  chan struct{}
}

// Work takes the time d of the next turn, as a TLS handshake does. It returns when that turn has ended, or ctx has.
func (l *Loop) Work(ctx context.Context, d time.Duration) {
	done := make(chan struct{})
	l.mu.Lock()
	l.chores = append(l.chores, chore{d, done})
	l.mu.Unlock()
	l.wakeUp()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (l *Loop) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

type conn struct {
	net.Conn
	loop  *Loop
	input bytes.Buffer
}

func (c *conn) Write(p []byte) (int, error) {
	c.loop.mu.Lock()
	defer c.loop.mu.Unlock()
	c.loop.wakeUp()
	return c.input.Write(p)
}

func (l *Loop) run(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		taken, costly := make(map[net.Conn][]byte), 0
		l.mu.Lock()
		for _, c := range l.conns {
			if c.input.Len() > 0 {
				taken[c.Conn] = bytes.Clone(c.input.Next(16 << 10))
				costly += bytes.Count(taken[c.Conn], []byte(Costly))
			}
		}
		chores := l.chores
		l.chores = nil
		l.mu.Unlock()
		work := time.Duration(l.Cost.Load() * int64(costly))
		for _, c := range chores {
			work += c.takes
		}
		if l.Neighbour.Load() && l.Even.Load() {
			work += 50 * time.Millisecond
		} else if l.Neighbour.Load() {
			work += time.Duration(30+random.IntN(50)) * time.Millisecond
		} else if len(taken)+len(chores) == 0 {
			select {
			case <-l.wake:
			case <-ctx.Done():
			}
		}
		_ = sleep.For(ctx, work)
		l.Ran.Add(int64(costly))
		for to, requests := range taken {
			_, _ = to.Write(requests) // the client learns of a failure when it reads
		}
		for _, c := range chores {
			close(c.done)
		}
	}
}
