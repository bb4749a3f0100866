//go:build integration

package failures_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// electing configures a cluster with automatic failover. Its nodes replace a failed master after the default node
// timeout of 15 s.
var electing = harness.Config{Replicas: 1, Elect: true, Seed: 1}

// forEachFailure runs a test once for each kind of outage that the other nodes can notice. It leaves out outages that
// only the client notices.
func forEachFailure(t *testing.T, test func(c *harness.Cluster, outage harness.Outage)) {
	isolated := harness.Outage{Name: "isolated", Begin: onAllLinks((*clustertest.Cluster).Cut), End: onAllLinks((*clustertest.Cluster).Heal)}
	for _, outage := range []harness.Outage{harness.Outages[0], harness.Outages[1], isolated} {
		t.Run(outage.Name, func(t *testing.T) { electing.Embedded(t, func(c *harness.Cluster) { test(c, outage) }) })
	}
}

func onAllLinks(verb func(c *clustertest.Cluster, a, b string) error) func(*harness.Cluster, string) error {
	return func(c *harness.Cluster, addr string) (err error) {
		for _, other := range append([]string{clustertest.Clients}, c.Addrs()...) {
			if other != addr {
				err = errors.Join(err, verb(c.Faults, addr, other))
			}
		}
		return err
	}
}

// awaitElection returns the time at which the first replica has become a master.
func awaitElection(c *harness.Cluster) (at time.Time) {
	require.Eventually(c.T, func() bool {
		for _, e := range c.Faults.Events() {
			if strings.HasPrefix(e.Text, firstReplica(c)+" replaces ") {
				at = e.At
			}
		}
		return !at.IsZero()
	}, 5*time.Minute, halfASecond)
	return at
}

func TestCallsSucceedSoonAfterAnElection(t *testing.T) {
	forEachFailure(t, func(c *harness.Cluster, outage harness.Outage) {
		client, _ := c.WatchConnected(harness.RetryForever)
		require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
		c.Callers.Go(func() { client.Exists(c.T.Context(), harness.KeyOn(0, "n")) }) // this call makes the client notice the outage
		time.Sleep(time.Second)
		require.NoError(c.T, client.Incr(c.Context(), harness.KeyOn(0, "n")).Err())
		done := time.Now()
		took := done.Sub(awaitElection(c))
		c.T.Logf("done %v after the election", took)
		require.LessOrEqual(c.T, took, time.Second)
		require.NoError(c.T, outage.End(c, c.Masters()[0]))
		require.NoError(c.T, c.Faults.WaitReady(c.Context()))
		require.EqualValues(c.T, 2, client.Incr(c.Context(), harness.KeyOn(0, "n")).Val(), "although the old master is back")
	})
}

// increments counts the INCR calls for one key by their outcome.
type increments struct{ acknowledged, unknown, unsent atomic.Int64 }

// incrementDuring runs the given action, and meanwhile keeps incrementing one counter per shard. At the end, the
// value of each counter must match the outcomes that the calls reported.
func incrementDuring(c *harness.Cluster, action func()) (shards *[3]increments) {
	c.SetLatency(roundTrip) // with this latency, a write reaches the replica before its reply reaches the client
	client, _ := c.WatchConnected(harness.RetryForever)
	shards = new([3]increments)
	going, end := context.WithCancel(c.T.Context())
	defer end()
	var callers sync.WaitGroup
	for i := range 6 {
		callers.Go(func() {
			for ; going.Err() == nil; time.Sleep(45 * time.Millisecond) {
				shards[i%3].add(c, client, harness.KeyOn(i%3, "n"))
			}
		})
	}
	time.Sleep(halfASecond + roundTrip/2)
	action()
	time.Sleep(time.Second)
	end()
	callers.Wait()
	for i := range shards {
		n, err := client.Get(c.Context(), harness.KeyOn(i, "n")).Int64()
		require.NoError(c.T, err)
		require.GreaterOrEqual(c.T, n, shards[i].acknowledged.Load(), "none is lost")
		require.LessOrEqual(c.T, n, shards[i].acknowledged.Load()+shards[i].unknown.Load(), "none is doubled")
	}
	return shards
}

func (n *increments) add(c *harness.Cluster, client *slotmesh.Client, key string) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 3*time.Second)
	defer cancel()
	switch err := client.Incr(ctx, key).Err(); {
	case err == nil:
		n.acknowledged.Add(1)
	case slotmesh.SafeToRetry(err):
		n.unsent.Add(1)
	default:
		n.unknown.Add(1)
	}
}

func (n *increments) failed() int64 { return n.unknown.Load() + n.unsent.Load() }

func TestHeavy_IncrementsAreCountedRightDuringAnElection(t *testing.T) {
	forEachFailure(t, func(c *harness.Cluster, outage harness.Outage) {
		shards := incrementDuring(c, func() {
			require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
			awaitElection(c)
			// Wait until all calls to the old master have ended. Otherwise the old master could come back and
			// acknowledge a write that the new master never gets.
			time.Sleep(5 * time.Second)
			require.NoError(c.T, outage.End(c, c.Masters()[0]))
			require.NoError(c.T, c.Faults.WaitReady(c.Context()))
		})
		require.Positive(c.T, shards[0].failed())
		require.Greater(c.T, shards[0].acknowledged.Load(), int64(60), "calls to the new master succeed")
		require.Contains(c.T, c.MustDo(c.Masters()[1], "info", "errorstats"), "CLUSTERDOWN")
		require.Zero(c.T, shards[1].failed()+shards[2].failed(), "the other shards wait until CLUSTERDOWN ends")
	})
}

func TestNoCallFailsDuringClusterFailover(t *testing.T) {
	electing.Embedded(t, func(c *harness.Cluster) {
		popped := make(chan error, 1)
		c.Callers.Go(func() { popped <- c.Client.BLPop(c.T.Context(), 0, harness.KeyOn(0, "jobs")).Err() })
		shards := incrementDuring(c, func() {
			c.MustDo(firstReplica(c), "cluster", "failover")
			awaitElection(c)
		})
		require.Zero(c.T, shards[0].failed())
		require.NoError(c.T, c.Client.RPush(c.Context(), harness.KeyOn(0, "jobs"), 1).Err())
		require.NoError(c.T, <-popped)
	})
}

// The old master is cut off from the other nodes, but the client can still reach it. The old master never learns that
// it was replaced, so it never replies MOVED. The client must find the new master anyway.
func TestClientLeavesAMasterInTheMinority(t *testing.T) {
	electing.Embedded(t, func(c *harness.Cluster) {
		client, _ := c.WatchConnected(harness.RetryForever)
		for _, other := range c.Addrs()[1:] {
			require.NoError(c.T, c.Faults.Cut(c.Masters()[0], other))
		}
		awaitElection(c)
		time.Sleep(10 * time.Second)
		require.NoError(c.T, client.Set(c.Context(), harness.KeyOn(0, "k"), "new", 0).Err())
		require.Equal(c.T, "new", c.MustDo(firstReplica(c), "get", harness.KeyOn(0, "k")))
	})
}
