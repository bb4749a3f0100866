//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

// statsOf returns the statistics of the i-th master.
func statsOf(c *harness.Cluster, i int) routing.NodeStats {
	c.T.Helper()
	for _, n := range c.Client.Stats().Nodes {
		if n.Addr == c.Masters()[i] && !n.Replica {
			return n
		}
	}
	c.T.Fatalf("Stats has no node %s", c.Masters()[i])
	return routing.NodeStats{}
}

func TestRefusalsAreCountedAtTheirNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.T.Context()
		c.OpenConnections(c.Client)
		for i := range 3 {
			n := statsOf(c, i)
			require.Empty(c.T, n.Faults)
			require.Zero(c.T, n.Moved+n.Asked+n.Failures)
			require.Zero(c.T, n.InFlight)
			require.Equal(c.T, routing.NodeUp, n.Health)
			require.Equal(c.T, routing.BreakerClosed, n.Breaker)
		}

		require.NoError(c.T, c.Migrate(ctx, 0, c.Masters()[1]))
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(0, "moved"), 1, 0).Err())
		require.NoError(c.T, c.BeginMigration(ctx, 6000, c.Masters()[2]))
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(1, "asked"), 1, 0).Err())
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(1, "asked"), 1, 0).Err())
		c.AnswerErrors(clustertest.Selector{Addr: c.Masters()[2], Command: "incr"}, harness.Loading, harness.Loading, harness.Loading)
		require.NoError(c.T, c.Client.Incr(ctx, harness.KeyOn(2, "loading")).Err())
		require.Error(c.T, c.Client.LPush(ctx, harness.KeyOn(2, "loading"), 1).Err())
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "decr"}, Kind: clustertest.ResetReply})
		require.Error(c.T, c.Client.Decr(ctx, harness.KeyOn(2, "broken")).Err())

		require.Equal(c.T, map[routing.Fault]int64{routing.FaultMoved: 1}, statsOf(c, 0).Faults)
		require.Equal(c.T, map[routing.Fault]int64{routing.FaultAsk: 2}, statsOf(c, 1).Faults)
		require.Equal(c.T, map[routing.Fault]int64{routing.FaultLoading: 3, routing.FaultBroken: 1}, statsOf(c, 2).Faults)
		require.Equal(c.T, []int64{1, 0, 0}, []int64{statsOf(c, 0).Moved, statsOf(c, 1).Moved, statsOf(c, 2).Moved})
		require.Equal(c.T, []int64{0, 2, 0}, []int64{statsOf(c, 0).Asked, statsOf(c, 1).Asked, statsOf(c, 2).Asked})
		sum := c.Client.Stats()
		require.Equal(c.T, []int64{1, 2, 3}, []int64{sum.Moved, sum.Asked, sum.Retries})
	})
}

func TestDialsAndTheirFailuresAreCounted(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		check := func() {
			synctest.Wait()
			for i, addr := range c.Masters() {
				require.EqualValues(c.T, c.Network.Dials(addr), statsOf(c, i).Dials)
				require.EqualValues(c.T, c.Network.FailedDials(addr), statsOf(c, i).Failures)
			}
		}
		ctx := c.T.Context()
		for i := range 3 {
			require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(i, ""), 1, 0).Err())
			require.Positive(c.T, statsOf(c, i).Conns)
		}
		check()
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		// Make the client dial the dead node. Use a read, because a read is retried on a new connection. A write could
		// fail on the old connection and never dial.
		require.Error(c.T, c.Client.Get(c.Within(time.Second), harness.KeyOn(0, "")).Err())
		check()
		require.Positive(c.T, statsOf(c, 0).Failures)
		require.Zero(c.T, statsOf(c, 0).Conns)
		require.Equal(c.T, routing.NodeDown, statsOf(c, 0).Health)
		require.NoError(c.T, c.Restart(ctx, c.Masters()[0]))
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(0, ""), 1, 0).Err())
		check()
		require.Equal(c.T, routing.NodeUp, statsOf(c, 0).Health)
	})
}

func TestRequestsAreInFlightUntilTheNodeAnswers(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		ctx, giveUp := context.WithCancel(c.T.Context())
		for n := range 5 {
			c.Callers.Go(func() { _ = c.Read(ctx, 0, n) })
		}
		c.StartReads(0)
		require.Equal(c.T, 5+harness.KeysFilled, statsOf(c, 0).InFlight)
		require.EqualValues(c.T, 5+harness.KeysFilled, c.Client.Stats().Running)
		require.Zero(c.T, statsOf(c, 1).InFlight)

		giveUp()
		time.Sleep(50 * time.Millisecond)
		require.Equal(c.T, 5+harness.KeysFilled, statsOf(c, 0).InFlight, "the node does not know that the callers have given up")
		require.EqualValues(c.T, harness.KeysFilled, c.Client.Stats().Running)

		require.NoError(c.T, c.Resume(c.Masters()[0]))
		c.Callers.Wait()
		synctest.Wait()
		require.Zero(c.T, statsOf(c, 0).InFlight)
		require.Zero(c.T, c.Client.Stats().Running)
	})
}

func TestCallsForADownNodeAreCountedAsWaiting(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		require.ErrorIs(c.T, c.Read(ctx, 0, 0), context.DeadlineExceeded)
		require.Zero(c.T, c.Client.Stats().Waiting)
		for n := range 3 {
			c.Callers.Go(func() {
				ctx, cancel := context.WithTimeout(c.T.Context(), 2*time.Second)
				defer cancel()
				_ = c.Read(ctx, 0, n)
			})
		}
		time.Sleep(time.Second)
		require.EqualValues(c.T, 3, c.Client.Stats().Waiting)
		require.Zero(c.T, statsOf(c, 0).InFlight)
		c.Callers.Wait()
		require.Zero(c.T, c.Client.Stats().Waiting)
		require.Positive(c.T, statsOf(c, 0).Faults[routing.FaultNodeDown])
	})
}

func TestEachCommandIsCountedOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		before := c.Client.Stats()
		for n := range 10 {
			require.NoError(c.T, c.Read(c.T.Context(), n%3, n%harness.KeysFilled))
		}
		p := c.Client.Pipeline()
		for n := range 9 {
			p.Get(c.T.Context(), harness.KeyOn(n%3, "0"))
		}
		_, err := p.Exec(c.T.Context())
		require.NoError(c.T, err)
		now := c.Client.Stats()
		require.EqualValues(c.T, 19, now.Commands-before.Commands)
		require.EqualValues(c.T, 13, now.Exchanges-before.Exchanges, "one for each node of the pipeline")
	})
}

// The test sends 70 % of its commands to one slot, and gives each node a different latency. The statistics must show
// both.
func TestHotSlotsAndLatenciesAreMeasured(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		for i, addr := range c.Masters() {
			require.NoError(c.T, c.Faults.Latency(addr, time.Duration(i+1)*time.Millisecond))
		}
		seed := testseed.First(c.T)
		random := rand.New(rand.NewPCG(seed, 0))
		samples := func() (n int64) {
			for _, node := range c.Client.Stats().Nodes {
				n += node.Latency.Count()
			}
			return n
		}
		for n := 0; samples() < 80; n++ { // many calls are needed, because the client samples at most one call in sixteen
			require.Less(c.T, n, 1000)
			for range 100 {
				key := harness.KeyOn(1, "hot")
				if random.IntN(10) >= 7 {
					key = fmt.Sprint("cold ", random.IntN(1000))
				}
				err := c.Client.Get(c.T.Context(), key).Err()
				require.True(c.T, err == nil || errors.Is(err, redis.Nil), err)
			}
		}
		hot := c.Client.Stats().HotSlots
		require.Len(c.T, hot, 10)
		require.Equal(c.T, hashtag.Slot(harness.KeyOn(1, "hot")), hot[0].Slot, "seed %d", seed)
		require.InDelta(c.T, 0.7, hot[0].Share, 0.25, "seed %d", seed)
		require.Less(c.T, hot[1].Share, 0.2, "seed %d", seed)
		for i := range c.Masters() {
			if h := statsOf(c, i).Latency; h.Count() > 0 {
				latency := time.Duration(i+1) * time.Millisecond
				require.GreaterOrEqual(c.T, h.Quantile(0.5), latency)
				require.LessOrEqual(c.T, h.Quantile(0.99), latency*5/4)
			}
		}
	})
}

func BenchmarkStats(b *testing.B) {
	c := clustertest.Start(b, clustertest.Config{InMemory: true})
	client := harness.Connect(b, slotmesh.Options{Addrs: c.Addrs(), Dialer: c.Dialer})
	for n := range 1000 {
		require.NoError(b, client.Set(b.Context(), fmt.Sprint(n), n, 0).Err())
	}
	b.ReportAllocs()
	for b.Loop() {
		client.Stats()
	}
}
