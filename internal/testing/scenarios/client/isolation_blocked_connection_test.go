//go:build integration

package client_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Normally, all calls to a node share one connection. When replies on that connection are late, the client tries a
// second connection. If the node answers on the second connection, new commands use it.
const (
	detected  = 100 * time.Millisecond // time after which the client notices that replies are late
	elsewhere = 150 * time.Millisecond // time after which new commands use the second connection
)

const writesPaused = 800 * time.Millisecond

func pauseWrites(c *harness.Cluster) {
	c.MustDo(c.Masters()[0], "client", "pause", writesPaused.Milliseconds(), "write")
}

func TestHeavy_ReadsGoOnWhileWritesArePaused(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		calls, stop := c.StartLoad(c.Client)
		for range 2 {
			time.Sleep(writesPaused)
			start := time.Now()
			pauseWrites(c)
			time.Sleep(2 * writesPaused)
			synctest.Wait()

			longest, n := calls.Longest(0, false, start, time.Time{})
			require.Zero(c.T, longest, "no read waits behind a write")
			require.Greater(c.T, n, 1000, "there is one every millisecond")
			longest, _ = calls.Longest(0, true, start, time.Time{})
			require.LessOrEqual(c.T, longest, writesPaused, "writes wait only as long as the node makes them")
		}
		stop()
		for node := 1; node < 3; node++ {
			for _, write := range []bool{false, true} {
				longest, _ := calls.Longest(node, write, time.Time{}, time.Time{})
				require.Zero(c.T, longest, "calls to other nodes take no longer")
			}
		}
		c.RequireEachWriteOnce(c.Client, calls)
	})
}

// This test runs in real time, so it checks no durations. It only checks which calls are answered while the node
// pauses writes.
func TestReadsGoOnWhileARealNodePausesWrites(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		client := c.Connect(c.Direct)
		calls, stop := c.StartLoad(client)
		calls.Await(c.T, 600)
		const lasts = 2 * time.Second
		end := time.Now().Add(lasts - 50*time.Millisecond)
		c.MustDo(c.Masters()[0], "client", "pause", lasts.Milliseconds(), "write")
		start := time.Now()
		c.Eventually("writes go on", func() bool { _, n := calls.Longest(0, true, end, time.Time{}); return n > 0 })
		stop()

		require.Zero(c.T, calls.Within(0, true, start, end), "writes were paused")
		require.Positive(c.T, calls.Within(0, false, start.Add(detected), end), "reads go on before writes do")
		for node := 1; node < 3; node++ {
			for _, write := range []bool{false, true} {
				require.Greater(c.T, calls.Within(node, write, start, end), 100, "node %d, writes %v", node, write)
			}
		}
		c.RequireEachWriteOnce(client, calls)
	})
}

// hugeSize is the size of a huge value. Transferring this value over the throttled network takes 384 ms.
const hugeSize = 24 << 20

// readHuge reads a huge value from the first node. Meanwhile, other goroutines read and write, and readHuge returns a
// log of their calls.
func readHuge(c *harness.Cluster) (calls *harness.CallLog, start, end time.Time) {
	c.MustDo(c.Masters()[0], "set", harness.KeyOn(0, "huge"), strings.Repeat("x", hugeSize))
	c.Network.Throttle()
	client := c.Connect()
	calls, stop := c.StartLoad(client)
	calls.Await(c.T, 60)
	start = time.Now()
	huge, err := client.Get(c.Context(), harness.KeyOn(0, "huge")).Result()
	end = time.Now()
	require.NoError(c.T, err)
	require.Len(c.T, huge, hugeSize)
	require.Equal(c.T, hugeSize, strings.Count(huge, "x"))
	require.Greater(c.T, end.Sub(start), 3*detected, "it takes long")
	c.T.Logf("the huge value took %v", end.Sub(start))
	stop()
	c.RequireEachWriteOnce(client, calls)
	return calls, start, end
}

func TestHugeReplyDelaysOthersOnlyBriefly(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		calls, start, _ := readHuge(c)
		const roundTrips = 10 * time.Millisecond // a few round trips of a millisecond each
		longest, _ := calls.Longest(0, false, start, time.Time{})
		require.LessOrEqual(c.T, longest, detected+roundTrips)
		for _, write := range []bool{false, true} {
			longest, n := calls.Longest(0, write, start.Add(elsewhere), time.Time{})
			require.Positive(c.T, n)
			require.LessOrEqual(c.T, longest, roundTrips)
		}
	})
}

func TestOthersHaveRepliesBeforeTheHugeReplyOfARealNode(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		calls, start, end := readHuge(c)
		for _, write := range []bool{false, true} {
			n := calls.Within(0, write, start.Add(detected), end)
			c.T.Logf("writes %v: %d meanwhile", write, n)
			require.Positive(c.T, n)
		}
	})
}

// A read is stuck behind a write that the node does not answer, so the client sends the read again on another
// connection. Resending the read does not count as a retry, so it must work even when retries are disabled.
func TestReadPassesAHeldWriteWithoutRetries(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = -1 })
		c.OpenConnections(client)
		held := c.Faults.Hold(clustertest.Selector{Command: "incr"})
		written := make(chan error)
		go func() { written <- client.Incr(c.T.Context(), harness.KeyOn(1, "n")).Err() }()
		synctest.Wait()
		require.ErrorIs(c.T, client.Get(c.T.Context(), harness.KeyOn(1, "missing")).Err(), redis.Nil)
		held.Release()
		require.NoError(c.T, <-written)
	})
}

func TestReadsDoNotWaitBehindAReadThatAPauseOfWritesHolds(t *testing.T) {
	key := harness.KeyOn(0, "k")
	for name, call := range map[string]func(context.Context, redis.Pipeliner){
		"pfcount":       func(ctx context.Context, p redis.Pipeliner) { p.PFCount(ctx, key) },
		"script exists": func(ctx context.Context, p redis.Pipeliner) { p.ScriptExists(ctx, "sha") },
	} {
		for _, begin := range []func(*slotmesh.Client) redis.Pipeliner{(*slotmesh.Client).Pipeline, (*slotmesh.Client).TxPipeline} {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, p := c.Context(), begin(c.Client)
				c.OpenConnections(c.Client)
				held := c.Faults.Hold(clustertest.Selector{Command: name})
				defer held.Release()
				call(ctx, p)
				c.Callers.Go(func() { _, _ = p.Exec(ctx) })
				synctest.Wait()
				require.Zero(c.T, atOnce(1, func(int) { c.Client.Get(ctx, key) }), name)
			})
		}
	}
}
