//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// forEachOutage runs a test for each kind of outage, first with a master that has no replica, then with a
// master that has one.
func forEachOutage(t *testing.T, test func(t *testing.T, cfg harness.Config, outage harness.Outage)) {
	for _, cfg := range []harness.Config{{}, withReplicas} {
		for _, outage := range harness.Outages {
			t.Run(fmt.Sprintf("%s, %d replicas", outage.Name, cfg.Replicas), func(t *testing.T) { test(t, cfg, outage) })
		}
	}
}

// No matter how long a node is down, the client sends few probes and queries. If no caller uses the
// node, the client sends almost none. In the soak the node is down for an hour.
func TestHeavy_NodeThatStaysDownCausesFewRequests(t *testing.T) {
	minutes := 3
	if integration.Soak() {
		minutes = 60
	}
	forEachOutage(t, func(t *testing.T, cfg harness.Config, outage harness.Outage) {
		cfg.Embedded(t, func(c *harness.Cluster) { countRequests(c, minutes*60, outage) })
	})
}

// countRequests counts the requests that the client sends while callers try to use a node that is down.
// Each call has a deadline of one second.
func countRequests(c *harness.Cluster, seconds int, outage harness.Outage) {
	addr := c.Masters()[0]
	client, _ := c.WatchConnected(harness.RetryForever)
	require.NoError(c.T, outage.Begin(c, addr))
	pings := c.CountRequests(clustertest.Selector{Command: "ping"})
	queries := c.CountRequests(clustertest.Selector{Command: "cluster slots"})
	roles := c.CountRequests(clustertest.Selector{Command: "role"})
	dials := c.Network.Dials(addr)
	calls, stop := c.StartLoops(client, 2, time.Second, func(int, int) int { return 0 })
	time.Sleep(time.Duration(seconds) * time.Second)
	stop()
	dials = c.Network.Dials(addr) - dials
	c.T.Logf("%d calls; %d dials, %d PINGs, %d queries for the map, %d ROLE", calls.Failed(c.T, 0), dials, pings.Hits(), queries.Hits(), roles.Hits())
	require.Greater(c.T, calls.Failed(c.T, 0), seconds)
	require.LessOrEqual(c.T, dials, 2*seconds+20)
	require.LessOrEqual(c.T, pings.Hits(), 2*seconds)
	require.LessOrEqual(c.T, queries.Hits(), 5*seconds)
	require.LessOrEqual(c.T, roles.Hits(), 5*seconds)

	time.Sleep(10 * time.Second) // no caller uses the node any more
	was, asked := c.Network.Dials(addr), queries.Hits()+roles.Hits()+pings.Hits()
	time.Sleep(time.Hour)
	c.T.Logf("without callers: %d dials, %d requests", c.Network.Dials(addr)-was, queries.Hits()+roles.Hits()+pings.Hits()-asked)
	require.LessOrEqual(c.T, c.Network.Dials(addr)-was, 2)
	require.LessOrEqual(c.T, queries.Hits()+roles.Hits()+pings.Hits()-asked, 2)

	require.NoError(c.T, outage.End(c, addr))
	start := time.Now()
	require.NoError(c.T, client.Incr(c.T.Context(), harness.KeyOn(0, "n")).Err())
	require.LessOrEqual(c.T, time.Since(start), time.Second)
}

func TestHeavy_WaitingCallsSucceedWithinASecondAfterAnOutage(t *testing.T) {
	integration.Require(t) // slow
	rounds := integration.Size(10, 100)
	forEachOutage(t, func(t *testing.T, cfg harness.Config, outage harness.Outage) {
		cfg.Embedded(t, func(c *harness.Cluster) { endOutages(c, outage, rounds) })
	})
}

// endOutages starts and ends one outage per round. The recovery time depends on how soon after the outage the client
// retries or probes the node. To cover different timings, each outage has a random length.
func endOutages(c *harness.Cluster, outage harness.Outage, rounds int) {
	addr := c.Masters()[0]
	client, _ := c.Watch(harness.RetryForever, harness.NoReadTimeout)
	longest := time.Duration(0)
	for range rounds {
		require.NoError(c.T, client.Exists(c.T.Context(), harness.KeyOn(0, "n")).Err())
		require.NoError(c.T, outage.Begin(c, addr))
		ctx, cancel := context.WithCancel(c.T.Context())
		var waiting sync.WaitGroup
		var mu sync.Mutex
		var last time.Time
		for i := range 3 { // a single command, a pipeline and a transaction
			waiting.Go(func() {
				time.Sleep(100*time.Millisecond + rand.N(time.Second)) // wait until the client has noticed the outage, so that the write is not sent to the failed node
				if err := harness.Increments[[]string{"incr", "pipeline", "transaction"}[i]](ctx, client, harness.KeyOn(0, "n")); err != nil {
					c.T.Errorf("a waiting call: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				last = time.Now()
			})
		}
		time.Sleep(2*time.Second + rand.N(10*time.Second))
		back := time.Now()
		require.NoError(c.T, outage.End(c, addr))
		waiting.Wait()
		cancel()
		longest = max(longest, last.Sub(back))
		require.LessOrEqual(c.T, last.Sub(back), time.Second)
	}
	c.T.Logf("they succeed after %v at most", longest)
}
