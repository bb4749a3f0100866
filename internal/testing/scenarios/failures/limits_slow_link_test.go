//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	perByte = 80 * time.Nanosecond // 100 Mbit/s
	packet  = 16 << 10             // connections take turns on the link, and send this many bytes per turn
)

// A link simulates one direction of a slow network. All connections of a client share its bandwidth.
type link struct {
	mu   sync.Mutex
	free time.Time
}

// carry waits until n more bytes have crossed the link.
func (l *link) carry(n int) {
	l.mu.Lock()
	wait := max(0, time.Until(l.free)) + time.Duration(n)*perByte
	l.free = time.Now().Add(wait)
	l.mu.Unlock()
	time.Sleep(wait)
}

type slowConn struct {
	net.Conn
	in, out *link
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), packet)])
	if n > 0 {
		c.in.carry(n)
	}
	return n, err
}

func (c slowConn) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, packet) {
		c.out.carry(len(part))
	}
	return c.Conn.Write(p)
}

// connectSlowly returns a client that is connected to all masters over one link of 100 Mbit/s.
func connectSlowly(c *harness.Cluster, change ...func(*slotmesh.Options)) *slotmesh.Client {
	var in, out link
	client := c.Connect(append(change, func(o *slotmesh.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := c.Network.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return slowConn{nc, &in, &out}, nil
		}
	})...)
	c.OpenConnections(client)
	return client
}

// startCallers starts n callers that repeat a call. Each call has a deadline of 1 s and must succeed.
// The returned function stops the callers and reports the duration of the longest call.
func startCallers(c *harness.Cluster, n int, call func(ctx context.Context, caller, turn int) error) (stop func() time.Duration) {
	const pause = 20 * time.Millisecond
	var stopped atomic.Bool
	var callers sync.WaitGroup
	longest := make([]time.Duration, n)
	for i := range n {
		callers.Go(func() {
			time.Sleep(pause * time.Duration(i) / time.Duration(n))
			for turn := 1; !stopped.Load(); turn++ {
				ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
				start := time.Now()
				err := call(ctx, i, turn)
				longest[i] = max(longest[i], time.Since(start))
				if cancel(); !assert.NoError(c.T, err) {
					return
				}
				time.Sleep(pause)
			}
		})
	}
	time.Sleep(pause)
	return func() time.Duration {
		stopped.Store(true)
		callers.Wait()
		return slices.Max(longest)
	}
}

// startIncrements starts n goroutines that each keep sending INCR for a counter of their own. The test fails unless
// every INCR runs exactly once.
func startIncrements(c *harness.Cluster, client *slotmesh.Client, n int) (stop func() time.Duration) {
	return startCallers(c, n, func(ctx context.Context, caller, turn int) error {
		count, err := client.Incr(ctx, harness.KeyOn(0, fmt.Sprint("n", caller))).Result()
		if err == nil && count != int64(turn) {
			err = fmt.Errorf("the counter is %d after %d calls", count, turn)
		}
		return err
	})
}

// startReads starts goroutines that repeatedly read a small value.
func startReads(c *harness.Cluster, client *slotmesh.Client) (stop func() time.Duration) {
	small := harness.KeyOn(0, "small")
	store(c, small, 1)
	return startCallers(c, 2, func(ctx context.Context, _, _ int) error { return client.Get(ctx, small).Err() })
}
