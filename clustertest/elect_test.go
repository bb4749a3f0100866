//go:build integration

package clustertest_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// The key "b" is in this slot, which the first of three masters serves.
const slotOfB = 3300

// electing is a test cluster that runs in virtual time with Config.Elect, so its nodes hold elections.
type electing struct {
	*clustertest.Cluster
	t               *testing.T
	master, replica string // addresses of the nodes of the first shard
}

func runElecting(t *testing.T, cfg clustertest.Config, test func(t *testing.T, c electing)) {
	cfg.Elect, cfg.InMemory, cfg.Replicas = true, true, max(cfg.Replicas, 1)
	cfg.Seed = testseed.First(t)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		c := clustertest.Start(t, cfg)
		require.Less(t, time.Since(start), 100*time.Millisecond, "the start waits for no tick")
		test(t, electing{c, t, c.Addrs()[0], c.Addrs()[len(c.Masters())]})
	})
}

// do sends a command to the node at addr, and returns the reply or the error as text. Before it returns, it waits
// until the nodes have exchanged all messages that the command caused.
func (c electing) do(addr string, args ...any) string {
	defer synctest.Wait()
	reply, err := c.Do(c.t.Context(), addr, args...)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply)
}

func (c electing) ok(addr string, args ...any) {
	c.t.Helper()
	require.Equal(c.t, "OK", c.do(addr, args...))
}

func (c electing) waitReady() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
	defer cancel()
	require.NoError(c.t, c.WaitReady(ctx))
}

// client returns a client for the single node at addr. Reads work even if that node is a replica.
func (c electing) client(addr string) *redis.Client {
	client := redis.NewClient(&redis.Options{
		Addr: addr, Dialer: c.Dialer, Protocol: 2, MaxRetries: -1, ReadTimeout: -1,
		OnConnect: func(ctx context.Context, conn *redis.Conn) error { return conn.ReadOnly(ctx).Err() },
	})
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (c electing) forOthers(addr string, verb func(a, b string) error) {
	for _, other := range c.Addrs() {
		if other != addr {
			require.NoError(c.t, verb(addr, other))
		}
	}
}

func TestReplicaIsElectedAfterTheNodeTimeout(t *testing.T) {
	runElecting(t, clustertest.Config{Password: "secret"}, func(t *testing.T, c electing) {
		c.ok(c.master, "set", "b", "kept")
		require.NoError(t, c.Kill(c.master))
		killed := time.Now()
		c.waitReady()
		require.WithinRange(t, time.Now(), killed.Add(15*time.Second), killed.Add(time.Minute))
		require.Equal(t, "kept", c.do(c.replica, "get", "b"))
		require.Contains(t, fmt.Sprint(c.Events()), c.replica+" replaces "+c.master)
		require.NotContains(t, fmt.Sprint(c.Events()), "%!")

		require.NoError(t, c.Restart(t.Context(), c.master))
		require.Regexp(t, "^(CLUSTERDOWN|MOVED)", c.do(c.master, "set", "b", "stale"))
		c.waitReady()
		require.Equal(t, "1", c.do(c.master, "dbsize"))
	})
}

func TestIsolatedMasterStopsWritesAndLosesThem(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		c.ok(c.master, "set", "b", "replicated")
		c.forOthers(c.master, c.Cut)
		c.ok(c.master, "set", "b", "lost")
		require.Equal(t, "0", c.do(c.master, "wait", 1, 100))
		time.Sleep(time.Minute)
		require.Contains(t, c.do(c.master, "set", "b", "refused"), "CLUSTERDOWN")
		require.Equal(t, "replicated", c.do(c.replica, "get", "b"))
		c.forOthers(c.master, c.Heal)
		c.waitReady()
		require.Equal(t, "replicated", c.client(c.master).Get(t.Context(), "b").Val())
	})
}

func TestManualFailoverLosesNoWrite(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		client, acknowledged := c.client(c.master), make(chan int)
		go func() {
			n := 0
			for ; n < 10_000 && client.Incr(t.Context(), "b").Err() == nil; n++ {
				time.Sleep(time.Millisecond)
			}
			acknowledged <- n
		}()
		c.do(c.master, "client", "kill", "type", "replica") // the replica misses writes until it reconnects
		time.Sleep(20 * time.Millisecond)
		c.ok(c.replica, "cluster", "failover")
		c.ok(c.master, "client", "unpause")
		n := <-acknowledged
		require.InDelta(t, 20, n, 1, "the master takes no write after the failover has begun")
		c.waitReady()
		require.Equal(t, fmt.Sprint(n), c.do(c.replica, "incrby", "b", 0))
		require.Contains(t, c.do(c.replica, "info", "stats"), "sync_full:0\r\nsync_partial_ok:1\r\n", "the old master keeps its data")
	})
}

func TestSpareJoinsAndLeaves(t *testing.T) {
	runElecting(t, clustertest.Config{Spares: 1}, func(t *testing.T, c electing) {
		spare := c.Spares()[0]
		require.NotContains(t, c.Addrs(), spare)
		require.Contains(t, c.do(spare, "cluster", "info"), "cluster_known_nodes:1\r\n")
		host, port, _ := net.SplitHostPort(c.master)
		c.ok(spare, "cluster", "meet", host, port)
		c.waitReady()
		for i := 0; strings.Count(c.do(spare, "cluster", "links"), "direction") != 12; i++ {
			require.Less(t, i, 1000, "two links to each node")
			time.Sleep(time.Second)
		}

		c.ok(c.master, "set", "b", "moves")
		require.NoError(t, c.Migrate(t.Context(), slotOfB, spare))
		require.Equal(t, "moves", c.do(spare, "get", "b"))
		require.NoError(t, c.Migrate(t.Context(), slotOfB, c.master))
		c.waitReady()
		require.Contains(t, c.do(spare, "role"), "slave", "a master that loses its last slot follows the new owner")

		id := c.do(spare, "cluster", "myid")
		for _, addr := range c.Addrs() {
			c.ok(addr, "cluster", "forget", id)
		}
		c.ok(spare, "cluster", "reset", "hard")
		time.Sleep(2 * time.Minute)
		require.NotEqual(t, id, c.do(spare, "cluster", "myid"))
		require.Equal(t, "0", c.do(spare, "dbsize"))
		require.Contains(t, c.do(c.master, "cluster", "info"), "cluster_known_nodes:6\r\n")
	})
}

func TestHardResetGivesANewIDAfterEachRestart(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1, Spares: 1}, func(t *testing.T, c electing) {
		spare := c.Spares()[0]
		for range 3 {
			id := c.do(spare, "cluster", "myid")
			c.ok(spare, "cluster", "reset", "hard")
			require.NoError(t, c.Restart(t.Context(), spare))
			require.NotEqual(t, id, c.do(spare, "cluster", "myid"))
		}
	})
}

func TestPromoteWorksWithABus(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1}, func(t *testing.T, c electing) {
		for i := range 6 {
			require.Equal(t, fmt.Sprint(i+1), c.do(c.Addrs()[i%2], "incr", "b"))
			require.NoError(t, c.Promote(t.Context(), c.Addrs()[1-i%2]))
		}
		c.waitReady()
		require.NoError(t, c.Kill(c.master))
		require.NoError(t, c.Promote(t.Context(), c.replica))
		require.Equal(t, "6", c.do(c.replica, "get", "b"))
	})
}

func TestPromoteGivesUpOnAReplicaWithoutData(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1, Spares: 1}, func(t *testing.T, c electing) {
		spare := c.Spares()[0]
		host, port, _ := net.SplitHostPort(c.master)
		c.ok(spare, "config", "set", "masterauth", "wrong")
		c.ok(spare, "cluster", "meet", host, port)
		c.waitReady()
		c.ok(spare, "cluster", "replicate", c.do(c.master, "cluster", "myid"))
		require.ErrorContains(t, c.Promote(t.Context(), spare), "no link to its master")
		c.ok(c.master, "set", "b", "v")
	})
}

func TestHeavy_ManualFailoverWaitsForABusyScript(t *testing.T) {
	integration.Require(t) // slow
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		const slow = "redis.call('set', 'b', 'v') local start = redis.call('time')[1] while redis.call('time')[1] - start < 2 do end return 1"
		c.ok(c.master, "config", "set", "busy-reply-threshold", 10)
		client, done := c.client(c.master), make(chan error)
		go func() { done <- client.Eval(t.Context(), slow, []string{"b"}).Err() }()
		time.Sleep(100 * time.Millisecond)
		c.ok(c.replica, "cluster", "failover")
		require.NoError(t, <-done)
		time.Sleep(time.Second)
		require.Equal(t, "v", c.do(c.replica, "get", "b"))
	})
}

func TestWaitReadyEndsWhileANodeHangs(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1}, func(t *testing.T, c electing) {
		go c.client(c.replica).Do(t.Context(), "debug", "sleep", 3600)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		require.ErrorIs(t, c.WaitReady(ctx), context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))
	})
}

func TestWaitReadySaysWhatIsMissing(t *testing.T) {
	runElecting(t, clustertest.Config{Masters: 1}, func(t *testing.T, c electing) {
		require.NoError(t, c.Pause(c.master))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.WaitReady(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, c.master+", which is down or paused")
	})
}

func TestShutdownWaitsForTheReplica(t *testing.T) {
	runElecting(t, clustertest.Config{}, func(t *testing.T, c electing) {
		require.NoError(t, c.Cut(c.master, c.replica))
		c.ok(c.master, "set", "b", "last")
		require.Contains(t, c.do(c.master, "shutdown"), "EOF")
		time.Sleep(3 * time.Second)
		require.Equal(t, "PONG", c.do(c.master, "ping"))
		require.NoError(t, c.Heal(c.master, c.replica))
		time.Sleep(time.Second)
		require.Contains(t, c.do(c.master, "ping"), "refused")
		c.waitReady()
		require.Equal(t, "last", c.do(c.replica, "get", "b"))
	})
}

func TestBusOptionsAreChecked(t *testing.T) {
	for want, cfg := range map[string]clustertest.Config{
		"set Elect":    {Spares: 1},
		"at least 1ms": {Elect: true, NodeTimeout: 15},
		"negative":     {Elect: true, Spares: -1},
		"cluster bus":  {Elect: true, InMemory: true, Port: 60000},
	} {
		_, err := clustertest.New(cfg)
		require.ErrorContains(t, err, want)
	}
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	_, err := c.Do(t.Context(), c.Addrs()[0], "cluster", "reset")
	require.ErrorContains(t, err, "without Config.Elect")
	require.NoError(t, c.WaitReady(t.Context()))
}
