//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestBlockedWorkersNoticeNothingOfAPlannedFailover(t *testing.T) {
	const workers = 10
	// Raise SuspectAfter. Otherwise, on a busy machine, the client could consider the old master unresponsive and
	// abandon the commands in flight to it.
	patient := func(o *slotmesh.Options) { o.Breaker.SuspectAfter = harness.Timeout }
	harness.Config{Masters: 1, Replicas: 1, Client: patient}.Run(t, func(c *harness.Cluster) {
		c.Discard()
		ctx, master, replica := c.Context(), c.Addrs()[0], c.Addrs()[1]
		results := make(chan error, workers)
		for i := range workers {
			c.Callers.Go(func() { results <- c.Client.BLPop(ctx, time.Duration(i)*time.Hour, "jobs").Err() })
		}
		awaitWorkers := func(addr string) {
			c.Eventually("blocked workers", func() bool {
				return len(results) > 0 || strings.Contains(c.MustDo(addr, "info", "clients").(string), fmt.Sprint("blocked_clients:", workers))
			})
		}
		awaitWorkers(master)
		require.NoError(c.T, c.Promote(c.Context(), replica))
		awaitWorkers(replica)
		for i := range workers {
			require.NoError(c.T, c.Client.RPush(ctx, "jobs", i).Err())
			require.NoError(c.T, <-results)
		}
	})
}

func TestBlockedCommandOutlastsManyFailovers(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Hour, math.MaxInt64 / 2, math.MaxInt64} {
		harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			result := make(chan error, 1)
			c.Callers.Go(func() { result <- c.Client.BLPop(c.T.Context(), timeout.Truncate(time.Second), "jobs").Err() })
			for i := range 7 {
				time.Sleep(10 * time.Second) // longer than Retry.MaxWait
				require.NoError(c.T, c.Promote(c.Context(), c.Addrs()[1-i%2]))
			}
			require.NoError(c.T, c.Client.RPush(c.Context(), "jobs", 1).Err())
			require.NoError(c.T, <-result, "timeout %v", timeout)
		})
	}
}

// Workers wait through an outage, and then block in BLPOP on the recovered node. From then on, they must not count
// towards the limit on calls that wait for unavailable nodes. Otherwise, in the next outage of any node, the client
// would reject all calls at once.
func TestWorkersThatBlockAgainDoNotCountAsWaiting(t *testing.T) {
	const workers = 16
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, masters, jobs := c.Context(), c.Masters(), harness.KeyOn(0, "jobs")
		kill := func(i int) {
			require.NoError(c.T, c.Kill(masters[i]))
			require.ErrorIs(c.T, c.Client.Get(c.Within(2*time.Second), harness.KeyOn(i, "k")).Err(), slotmesh.ErrCircuitOpen)
		}
		kill(0)
		for range workers {
			c.StartCall(func(context.Context) error { return c.Client.BLPop(ctx, 0, jobs).Err() })
		}
		time.Sleep(2 * time.Second)
		require.EqualValues(c.T, workers, c.Client.Stats().Waiting)
		require.NoError(c.T, c.Restart(ctx, masters[0]))
		c.Eventually("blocked workers", func() bool {
			return strings.Contains(c.MustDo(masters[0], "info", "clients").(string), fmt.Sprint("blocked_clients:", workers))
		})
		assert.Zero(c.T, c.Client.Stats().Waiting)

		kill(1)
		result := make(chan error, 1)
		c.Callers.Go(func() { result <- c.Client.Incr(ctx, harness.KeyOn(1, "n")).Err() })
		time.Sleep(time.Second)
		require.NoError(c.T, c.Restart(ctx, masters[1]))
		assert.NoError(c.T, <-result)
		for i := range workers {
			require.NoError(c.T, c.Client.RPush(ctx, jobs, i).Err())
		}
	})
}

// The client has nothing but blocked calls, and no periodic refresh. The cluster has the default node timeout.
func TestHeavy_EndlessPopLeavesAFrozenMasterOnceItIsReplaced(t *testing.T) {
	harness.Config{Replicas: 1, Elect: true}.Embedded(t, func(c *harness.Cluster) {
		master, jobs := c.Masters()[0], harness.KeyOn(0, "jobs")
		replica := c.Faults.Replicas(master)[0]
		result := make(chan error, 1)
		c.Callers.Go(func() { result <- c.Client.BRPop(c.T.Context(), 0, jobs).Err() })
		time.Sleep(time.Minute)
		require.NoError(c.T, c.Faults.Pause(master))
		c.Eventually("a new master", func() bool { return c.MustDo(replica, "role").([]any)[0] == "master" })
		select {
		case err := <-result:
			assert.Equal(c.T, routing.Unknown, routing.OutcomeOf(err), "%v", err)
		case <-time.After(time.Second):
			require.Fail(c.T, "the worker still waits at the frozen master")
		}
		c.MustDo(replica, "lpush", jobs, "job")
		assert.Equal(c.T, []string{jobs, "job"}, c.Client.BRPop(c.Context(), 0, jobs).Val())
	})
}

func TestEndlessPopOutlastsAStallOfItsMaster(t *testing.T) {
	harness.Config{Replicas: 1, Elect: true}.Embedded(t, func(c *harness.Cluster) {
		master, jobs := c.Masters()[0], harness.KeyOn(0, "jobs")
		c.StartCall(func(ctx context.Context) error { return c.Client.BRPop(ctx, 0, jobs).Err() })
		require.NoError(c.T, c.Faults.Pause(master))
		time.Sleep(12 * time.Second)
		require.NoError(c.T, c.Faults.Resume(master))
		require.NoError(c.T, c.Client.LPush(c.Context(), jobs, "job").Err())
	})
}

func TestBlockedConsumerFollowsItsStream(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		c.Discard()
		ctx, masters := c.Context(), c.Masters()
		read := func(stream string, at string) <-chan error {
			require.NoError(c.T, c.Client.XGroupCreateMkStream(ctx, stream, "workers", "$").Err())
			result := make(chan error, 1)
			c.Callers.Go(func() {
				result <- c.Client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "workers", Consumer: "w", Streams: []string{stream, ">"}}).Err()
			})
			c.Eventually("a blocked consumer", func() bool {
				return strings.Contains(c.MustDo(at, "info", "clients").(string), "blocked_clients:1")
			})
			return result
		}
		moved := harness.KeyOn(0, "moved")
		result := read(moved, masters[0])
		require.NoError(c.T, c.Migrate(ctx, harness.SlotOn(0), masters[1]))
		c.MustDo(masters[1], "xadd", moved, "*", "field", "value")
		assert.NoError(c.T, <-result)

		deleted := harness.KeyOn(2, "deleted")
		result = read(deleted, masters[2])
		c.MustDo(masters[2], "del", deleted)
		assert.ErrorContains(c.T, <-result, "NOGROUP")
	})
}
