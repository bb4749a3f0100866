//go:build integration

package failures_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// withReplicas is a cluster in which each master has a replica.
var withReplicas = harness.Config{Replicas: 1}

const (
	roundTrip     = 5 * time.Millisecond
	longRoundTrip = 25 * time.Millisecond // used in tests with a thousand callers, to limit the number of calls that they make
	halfASecond   = 500 * time.Millisecond

	// soon is how long waiting calls may take to finish after a promotion. Most need less than half of this time.
	soon = 300 * time.Millisecond
)

// firstReplica returns the replica of the first master.
func firstReplica(c *harness.Cluster) string { return c.Addrs()[3] }

func promote(c *harness.Cluster) {
	c.T.Helper()
	require.NoError(c.T, c.Faults.Promote(c.T.Context(), firstReplica(c)))
}

// For each kind of outage, the test makes a master fail and promotes its replica. The recovery time depends on how
// soon after the promotion the client retries or probes. To cover different timings, each round waits for a different
// time before the promotion.
func TestSized_CallsSucceedSoonAfterAPromotion(t *testing.T) {
	rounds := integration.Size(5, 20)
	if integration.Soak() {
		rounds = 100
	}
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			var all []time.Duration
			for i := range rounds {
				after := 3 * time.Second * time.Duration(2*i+1) / time.Duration(2*rounds)
				withReplicas.Embedded(t, func(c *harness.Cluster) { all = append(all, failOver(c, outage, after)) })
			}
			slices.Sort(all)
			require.Len(t, all, rounds)
			t.Logf("%v in the median, %v at most", all[rounds/2], all[rounds-1])
			require.LessOrEqual(t, all[rounds/2], soon/2)
		})
	}
}

// failOver promotes a replica while its master is down. It returns how long the waiting calls took to finish, measured
// from the promotion.
func failOver(c *harness.Cluster, outage harness.Outage, after time.Duration) (took time.Duration) {
	client, events := c.WatchConnected(harness.RetryForever)
	require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
	time.Sleep(rand.N(time.Second))
	first := make(chan error, 1)
	go func() { first <- client.Exists(c.T.Context(), harness.KeyOn(0, "n")).Err() }() // this call makes the client notice the outage
	time.Sleep(time.Second)
	var waiters sync.WaitGroup
	var last atomic.Int64
	for i := range 3 {
		waiters.Go(func() {
			if err := client.Incr(c.T.Context(), harness.KeyOn(0, "waits")).Err(); err != nil {
				c.T.Errorf("waiting call %d: %v", i, err)
			}
			last.Store(time.Now().UnixNano())
		})
	}
	time.Sleep(after)
	promoted := time.Now()
	promote(c)
	waiters.Wait()
	require.NoError(c.T, <-first)
	took = time.Unix(0, last.Load()).Sub(promoted)
	require.LessOrEqual(c.T, took, soon)
	synctest.Wait() // wait for the MapChanged event, which may come after the calls have returned
	require.Len(c.T, events.Of(harness.MapChanged), 1)
	require.Equal(c.T, "3", c.Value(harness.KeyOn(0, "waits")))
	require.NoError(c.T, outage.End(c, c.Masters()[0]))
	for range 10 {
		require.NoError(c.T, client.Incr(c.T.Context(), harness.KeyOn(0, "waits")).Err())
	}
	require.Equal(c.T, "13", c.Value(harness.KeyOn(0, "waits")), "although the old master is back")
	return took
}

func TestHeavy_AThousandCallersCauseFewQueriesDuringAFailover(t *testing.T) {
	integration.Require(t) // slow
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			withReplicas.Embedded(t, func(c *harness.Cluster) { countQueries(c, outage) })
		})
	}
}

func countQueries(c *harness.Cluster, outage harness.Outage) {
	const callers, second = 1000, time.Second
	client, _ := c.WatchConnected(harness.RetryForever)
	queries := c.CountRequests(clustertest.Selector{Command: "cluster slots"})
	roles := c.CountRequests(clustertest.Selector{Command: "role"})
	c.SetLatency(longRoundTrip)
	require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
	calls, stop := c.StartLoops(client, callers, 10*second, func(i, turn int) int { return (i + turn) % 3 })
	time.Sleep(second)
	asked, roled := queries.Hits(), roles.Hits()
	c.T.Logf("in the first second: %d queries for the map, %d ROLE", asked, roled)
	require.LessOrEqual(c.T, asked, 5)
	require.LessOrEqual(c.T, roled, int(second/(40*time.Millisecond)))
	promoted := time.Now()
	promote(c)
	time.Sleep(second)
	stop()
	c.T.Logf("in the second: %d, %d", queries.Hits()-asked, roles.Hits()-roled)
	_, n := calls.Longest(0, true, promoted.Add(soon), time.Time{})
	require.Positive(c.T, n, "calls to the new master succeed")
	require.LessOrEqual(c.T, queries.Hits()-asked, 5+2)
	require.NoError(c.T, outage.End(c, c.Masters()[0]))
}

// The master fails, its replica is promoted, and the old master comes back, while callers increment a
// counter. No acknowledged increment may be lost, and no increment may run twice.
func TestIncrementsAreCountedRightDuringAFailover(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			withReplicas.Embedded(t, func(c *harness.Cluster) { countIncrements(c, outage) })
		})
	}
}

func countIncrements(c *harness.Cluster, outage harness.Outage) {
	c.SetLatency(roundTrip)
	client, _ := c.WatchConnected(harness.RetryForever)
	var acknowledged, unknown, unsent atomic.Int64
	going, end := context.WithCancel(c.T.Context())
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for going.Err() == nil {
				ctx, cancel := context.WithTimeout(c.T.Context(), 100*time.Millisecond)
				err := client.Incr(ctx, harness.KeyOn(0, "n")).Err()
				cancel()
				switch {
				case err == nil:
					acknowledged.Add(1)
				case slotmesh.SafeToRetry(err):
					unsent.Add(1)
				default:
					unknown.Add(1)
				}
			}
		})
	}
	time.Sleep(halfASecond)
	require.NoError(c.T, outage.Begin(c, c.Masters()[0]))
	time.Sleep(halfASecond)
	promote(c)
	time.Sleep(halfASecond)
	before := acknowledged.Load()
	require.NoError(c.T, outage.End(c, c.Masters()[0]))
	c.SetLatency(roundTrip)
	time.Sleep(halfASecond)
	end()
	callers.Wait()
	require.Greater(c.T, acknowledged.Load()-before, int64(1000), "calls to the new master succeed")
	n, err := client.Get(c.T.Context(), harness.KeyOn(0, "n")).Int64()
	require.NoError(c.T, err)
	c.T.Logf("%d acknowledged, %d unknown, %d not executed; counted %d", acknowledged.Load(), unknown.Load(), unsent.Load(), n)
	require.GreaterOrEqual(c.T, n, acknowledged.Load(), "none is lost")
	require.LessOrEqual(c.T, n, acknowledged.Load()+unknown.Load(), "none is doubled")
	require.LessOrEqual(c.T, unknown.Load(), int64(16*5), "what was sent before the node was suspect")
}

func TestCommandsInFlightLeaveANodeThatLostItsSlots(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		client, events := c.WatchConnected(harness.RetryForever, harness.NoReadTimeout)
		require.NoError(c.T, client.Set(c.T.Context(), harness.KeyOn(0, "value"), "here", 0).Err())
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		wrote, read := make(chan error, 1), make(chan *redis.StringCmd, 1)
		ctx := c.Context()
		go func() { wrote <- client.Incr(ctx, harness.KeyOn(0, "wrote")).Err() }()
		synctest.Wait() // the write takes the open connection
		go func() { read <- client.Get(ctx, harness.KeyOn(0, "value")) }()
		time.Sleep(3 * time.Second)
		synctest.Wait()
		require.Empty(c.T, wrote, "the master may still answer")
		require.Empty(c.T, read)
		promoted := time.Now()
		promote(c)
		harness.RequireUnknown(c.T, <-wrote)
		require.Equal(c.T, "here", (<-read).Val(), "reads are sent again")
		require.LessOrEqual(c.T, time.Since(promoted), soon)
		synctest.Wait()
		require.Len(c.T, events.Of(harness.MapChanged), 1)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		require.EqualValues(c.T, 1, client.Incr(c.T.Context(), harness.KeyOn(0, "wrote")).Val(), "the first increment is lost with the old master")
	})
}
