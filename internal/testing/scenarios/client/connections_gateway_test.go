//go:build integration

package client_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A gateway can forget connections without telling either side.
type gateway struct {
	dial      harness.DialFunc
	dials     atomic.Int32
	forgotten atomic.Int32 // connections up to this number
}

func (g *gateway) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := g.dial(ctx, network, addr)
	return &gatewayConn{nc, g, g.dials.Add(1)}, err
}

func (g *gateway) forgetAll() { g.forgotten.Store(g.dials.Load()) }

type gatewayConn struct {
	net.Conn
	gateway *gateway
	number  int32
}

func (c *gatewayConn) Write(p []byte) (int, error) {
	if c.number <= c.gateway.forgotten.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// behindGateway runs a test with the client of go-redis's options.
func behindGateway(t *testing.T, o redis.ClusterOptions, test func(*harness.Cluster, *gateway)) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		g := &gateway{dial: c.Dialer}
		o.Addrs, o.Dialer, o.ContextTimeoutEnabled = c.Masters(), g.Dial, true
		c.Client = slotmesh.NewClusterClient(&o)
		defer c.Client.Close()
		test(c, g)
	})
}

// useEachKind makes one call for each kind of connection.
func useEachKind(c *harness.Cluster) {
	ctx := c.Within(50 * time.Millisecond)
	for _, increment := range harness.Increments {
		require.NoError(c.T, increment(ctx, c.Client, "n"))
	}
	require.NoError(c.T, c.Client.Get(ctx, "n").Err())
	require.NoError(c.T, c.Client.RPush(ctx, "jobs", 1).Err())
	require.NoError(c.T, c.Client.BLPop(ctx, 0, "jobs").Err())
	require.NoError(c.T, c.Client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "n").Err() }, "n"))
}

// writeSteadily starts a write every 20 ms for the given time, and counts those that fail.
func writeSteadily(c *harness.Cluster, d, deadline time.Duration) int {
	var failed atomic.Int32
	var writes sync.WaitGroup
	for range d / (20 * time.Millisecond) {
		writes.Go(func() {
			if c.Client.Incr(c.Within(deadline), "n").Err() != nil {
				failed.Add(1)
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	writes.Wait()
	return int(failed.Load())
}

func TestWritesLeaveAConnectionThatWasDroppedSilently(t *testing.T) {
	behindGateway(t, redis.ClusterOptions{}, func(c *harness.Cluster, g *gateway) {
		useEachKind(c)
		c.MustDo(c.Masters()[0], "client", "pause", 800, "write") // leaves spare connections
		require.Zero(c.T, writeSteadily(c, 2*time.Second, time.Second))
		g.forgetAll()
		require.LessOrEqual(c.T, writeSteadily(c, 7*time.Second, time.Second), 21, "those of the first 400 ms, since the probe is lost too")
	})
}

func TestWritePauseCausesNoErrorAndFewConnections(t *testing.T) {
	behindGateway(t, redis.ClusterOptions{}, func(c *harness.Cluster, g *gateway) {
		useEachKind(c)
		before := g.dials.Load()
		c.MustDo(c.Masters()[0], "client", "pause", 4000, "write")
		require.Zero(c.T, writeSteadily(c, 5*time.Second, time.Minute))
		require.LessOrEqual(c.T, g.dials.Load(), before+5, "two shared ones for writes, two borrowed ones, and one for probes")
	})
}

func TestIdleConnectionsAreReplaced(t *testing.T) {
	for option, idle := range map[time.Duration]time.Duration{0: 30 * time.Minute, 5 * time.Second: 5 * time.Second} {
		behindGateway(t, redis.ClusterOptions{ConnMaxIdleTime: option, ClusterStateReloadInterval: -1}, func(c *harness.Cluster, g *gateway) {
			useEachKind(c)
			before := g.dials.Load()
			time.Sleep(idle - time.Second)
			useEachKind(c)
			require.Equal(c.T, before, g.dials.Load())
			time.Sleep(idle)
			g.forgetAll()
			useEachKind(c)
		})
	}
}

func TestOldConnectionsAreReplacedWithoutAnError(t *testing.T) {
	behindGateway(t, redis.ClusterOptions{ConnMaxLifetime: 3 * time.Second}, func(c *harness.Cluster, g *gateway) {
		useEachKind(c)
		old, runs := g.dials.Load(), 0
		c.Callers.Go(func() {
			assert.NoError(c.T, c.Client.Watch(c.Context(), func(tx *redis.Tx) error {
				runs++
				time.Sleep(3500 * time.Millisecond)
				return tx.Get(c.Context(), "n").Err()
			}, "n"))
		})
		c.SetLatency(30 * time.Millisecond) // so the connection for writes is never idle
		require.Zero(c.T, writeSteadily(c, 4*time.Second, time.Second))
		c.SetLatency(0)
		c.Callers.Wait()
		require.Equal(c.T, 1, runs, "a transaction keeps its connection")
		g.forgotten.Store(old)
		useEachKind(c)
	})
}

func TestOldConnectionServesUntilItsSuccessorIsOpen(t *testing.T) {
	slow := func() (user, password string) { time.Sleep(600 * time.Millisecond); return "", "" }
	behindGateway(t, redis.ClusterOptions{ConnMaxLifetime: 2 * time.Second, CredentialsProvider: slow}, func(c *harness.Cluster, g *gateway) {
		require.NoError(c.T, c.Client.Incr(c.Context(), "n").Err())
		before := g.dials.Load()
		for range 300 { // reads and writes take turns, so the connection moves between their lanes
			require.NoError(c.T, c.Client.Incr(c.Within(50*time.Millisecond), "n").Err())
			require.NoError(c.T, c.Client.Get(c.Within(50*time.Millisecond), "n").Err())
			time.Sleep(20 * time.Millisecond)
		}
		require.Equal(c.T, before+2, g.dials.Load(), "one successor for each lifetime")

		time.Sleep(20 * time.Second)
		g.forgetAll()
		require.NoError(c.T, c.Client.Incr(c.Context(), "n").Err(), "a connection that is long overdue gets no call")
		require.NoError(c.T, c.Client.Close())
		time.Sleep(time.Second) // Close does not wait for the provider
	})
}

func TestWatchKeepsToTheLimitOnConnections(t *testing.T) {
	for _, o := range []redis.ClusterOptions{{MaxActiveConns: 10}, {PoolSize: 10}, {PoolSize: 50, MaxActiveConns: 10}} {
		o.PoolTimeout = 7 * time.Second
		behindGateway(t, o, func(c *harness.Cluster, g *gateway) {
			useEachKind(c)
			before := g.dials.Load()
			watch := func(d time.Duration) error {
				return c.Client.Watch(c.Context(), func(*redis.Tx) error { time.Sleep(d); return nil }, "n")
			}
			for range 300 {
				c.Callers.Go(func() { assert.NoError(c.T, watch(20*time.Millisecond)) })
			}
			c.Callers.Wait()
			require.LessOrEqual(c.T, g.dials.Load(), before+10)

			for range 10 {
				c.Callers.Go(func() { assert.NoError(c.T, watch(30*time.Second)) })
			}
			time.Sleep(time.Second / 2)
			large := c.Client.Set(c.Within(time.Second), "huge", make([]byte, 2<<20), 0).Err()
			require.Equal(c.T, o.MaxActiveConns > 0, large != nil, "only MaxActiveConns makes other borrowers wait: %v", large)
			begun := time.Now()
			require.NoError(c.T, c.Client.Refresh(c.Context()))
			require.ErrorIs(c.T, watch(0), redis.ErrPoolTimeout)
			require.Equal(c.T, 4*o.PoolTimeout, time.Since(begun), "go-redis waits as often")
			c.Callers.Wait()
		})
	}
}

func TestHandshakeDoesNotCountAsLifetime(t *testing.T) {
	slow := func(context.Context, *redis.Conn) error { time.Sleep(1100 * time.Millisecond); return nil }
	behindGateway(t, redis.ClusterOptions{ConnMaxLifetime: time.Second, OnConnect: slow}, func(c *harness.Cluster, _ *gateway) {
		require.NoError(c.T, c.Client.Incr(c.Context(), "n").Err())
		require.NoError(c.T, c.Client.Close())
		time.Sleep(2 * time.Second) // Close does not wait for OnConnect
	})
}

func TestWritesDoNotMoveToAnotherDroppedConnection(t *testing.T) {
	behindGateway(t, redis.ClusterOptions{}, func(c *harness.Cluster, g *gateway) {
		c.SetLatency(10 * time.Millisecond) // so calls overlap, and each kind gets a connection
		c.Callers.Go(func() { _ = c.Client.Get(c.Context(), "n").Err() })
		c.Callers.Go(func() { _ = c.Client.LPop(c.Context(), "jobs").Err() })
		require.Zero(c.T, writeSteadily(c, time.Second, time.Second))
		g.forgetAll()
		writeSteadily(c, time.Second, time.Second)
		require.Zero(c.T, writeSteadily(c, 20*time.Second, time.Second))
	})
}
