//go:build integration

package client_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	roundTrip   = 5 * time.Millisecond // round-trip time of each embedded node
	outageLasts = 2 * time.Second
	halfASecond = 500 * time.Millisecond

	// suspicionLasts is how long the client takes to decide that an unresponsive node is down, rather than slow.
	// During this time, calls to that node wait and are not rejected.
	suspicionLasts = 1500 * time.Millisecond
)

// duringEachOutage runs a test for each kind of outage of the first node, each time with a new client.
func duringEachOutage(c *harness.Cluster, test func(client *slotmesh.Client, begin, end func())) {
	c.T.Helper()
	addr := c.Masters()[0]
	for _, outage := range harness.Outages {
		client, _ := c.WatchConnected()
		test(client,
			func() { c.T.Helper(); c.T.Log(outage.Name); require.NoError(c.T, outage.Begin(c, addr)) },
			func() { c.T.Helper(); require.NoError(c.T, outage.End(c, addr)) })
		require.NoError(c.T, client.Close())
	}
}

func TestHeavy_FailedNodeDoesNotSlowCallsToOthers(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const each = 8
		c.SetLatency(roundTrip)
		duringEachOutage(c, func(client *slotmesh.Client, begin, end func()) {
			calls, stop := c.StartLoops(client, 3*each, time.Second, func(i, _ int) int { return i % 3 })
			time.Sleep(halfASecond)
			from := time.Now()
			begin()
			time.Sleep(outageLasts)
			to := time.Now()
			end()
			c.SetLatency(roundTrip) // set the latency again, because restarting a node resets it
			time.Sleep(time.Second)
			back := time.Now()
			time.Sleep(halfASecond)
			stop()
			for node := 1; node < 3; node++ {
				most, n := calls.Longest(node, true, time.Time{}, time.Time{})
				require.Positive(c.T, n)
				require.Equal(c.T, roundTrip, most, "no call is slower")
				_, n = calls.Longest(node, true, from, to)
				require.InDelta(c.T, each*int(outageLasts/roundTrip), n, each, "and there are not fewer")
				require.Zero(c.T, calls.Failed(c.T, node))
			}
			most, n := calls.Longest(0, true, back, time.Time{})
			require.Equal(c.T, roundTrip, most, "it is back")
			require.GreaterOrEqual(c.T, n, each*int(halfASecond/roundTrip)-each)
			require.Positive(c.T, calls.Failed(c.T, 0))
		})
	})
}

// This test checks how many calls succeed, not how long each call takes, because other processes can slow down any
// single call. Counting is enough to detect a stuck caller: such a caller would wait for its 1 s deadline every time,
// and so would make very few calls.
func TestCallsToOtherRealNodesGoOn(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		addr := c.Masters()[0]
		for _, outage := range []struct {
			name       string
			begin, end func() error
		}{
			{"paused", func() error { return c.Pause(addr) }, func() error { return c.Resume(addr) }},
			{"killed", func() error { return c.Kill(addr) }, func() error { return c.Restart(c.Context(), addr) }},
		} {
			client := c.Connect()
			calls, stop := c.StartLoops(client, 24, time.Second, func(i, _ int) int { return i % 3 })
			calls.Await(c.T, 1000)
			from := time.Now()
			require.NoError(c.T, outage.begin())
			c.Eventually("callers of the node fail", func() bool { return calls.Failed(c.T, 0) > 8 })
			for node := 1; node < 3; node++ {
				c.Eventually("calls to another node succeed", func() bool { _, n := calls.Longest(node, true, from, time.Time{}); return n > 100 })
			}
			to := time.Now()
			require.NoError(c.T, outage.end())
			c.Eventually("it is back", func() bool { _, n := calls.Longest(0, true, to, time.Time{}); return n > 100 })
			stop()
			for node := 1; node < 3; node++ {
				most, n := calls.Longest(node, true, from, to)
				_, before := calls.Longest(node, true, time.Time{}, from)
				c.T.Logf("%s, node %d: %d calls before, %d in %v meanwhile, the longest took %v", outage.name, node, before, n, to.Sub(from), most)
				require.Zero(c.T, calls.Failed(c.T, node))
				const callers, stuckRate = 8, 1 // a stuck caller makes one call a second
				require.Greater(c.T, float64(n)/to.Sub(from).Seconds(), 2.0*callers*stuckRate, "calls per second")
			}
		}
	})
}

// At first, calls to the failed node have to wait. Once the client knows that the node is down, it rejects most
// of these calls immediately. This frees the callers to work with the other nodes.
func TestHeavy_CallersOfAllNodesAreNotStuckAtAFailedOne(t *testing.T) {
	integration.Require(t) // slow
	harness.Embedded(t, func(c *harness.Cluster) {
		const callers = 48
		c.SetLatency(roundTrip)
		duringEachOutage(c, func(client *slotmesh.Client, begin, end func()) {
			calls, stop := c.StartLoops(client, callers, time.Second, func(i, turn int) int { return (i + turn) % 3 })
			time.Sleep(outageLasts)
			from := time.Now()
			begin()
			time.Sleep(suspicionLasts)
			known := time.Now()
			time.Sleep(outageLasts)
			to := time.Now()
			end()
			c.SetLatency(roundTrip)
			stop()
			for node := 1; node < 3; node++ {
				_, before := calls.Longest(node, true, from.Add(-outageLasts), from)
				most, n := calls.Longest(node, true, known, to)
				c.T.Logf("node %d: %d calls in %v before, %d meanwhile", node, before, outageLasts, n)
				require.Equal(c.T, roundTrip, most)
				require.GreaterOrEqual(c.T, float64(n), 0.7*float64(before))
				require.Zero(c.T, calls.Failed(c.T, node))
			}
			require.Positive(c.T, calls.Failed(c.T, 0))
		})
	})
}

func TestBatchReturnsWhatOtherNodesHave(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const deadline = 600 * time.Millisecond
		ctx := c.Context()
		var all, healthy []string
		for i := range 30 {
			key := harness.KeyOn(i%3, fmt.Sprint("batch", i))
			require.NoError(c.T, c.Client.Set(ctx, key, i, 0).Err())
			if all = append(all, key); i%3 > 0 {
				healthy = append(healthy, key)
			}
		}
		resume := c.PauseNodes(c.Masters()[0])
		for range 3 {
			short, cancel := context.WithTimeout(ctx, deadline)
			start := time.Now()
			values, err := batch.MGet(short, c.Client, all)
			cancel()
			require.LessOrEqual(c.T, time.Since(start), deadline+c.Tolerance())
			var partial *batch.PartialError
			require.ErrorAs(c.T, err, &partial)
			for i := range all {
				_, ok := values.At(i)
				require.Equal(c.T, i%3 > 0, ok, "%s: %v", all[i], values.Err(i))
			}
			start = time.Now()
			values, err = batch.MGet(ctx, c.Client, healthy)
			require.NoError(c.T, err)
			require.LessOrEqual(c.T, time.Since(start), c.Tolerance(), "a batch that does not need the node does not wait for it")
			require.Len(c.T, values.Map(), len(healthy))
		}
		resume()
		values, err := batch.MGet(ctx, c.Client, all)
		require.NoError(c.T, err)
		require.Len(c.T, values.Map(), len(all))
	})
}

func TestHeavy_OtherNodesGetFewQueriesAboutAFailedOne(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(roundTrip)
		duringEachOutage(c, func(client *slotmesh.Client, begin, end func()) {
			var others []*clustertest.ActiveFault
			for _, addr := range c.Masters()[1:] {
				others = append(others, c.CountRequests(clustertest.Selector{Addr: addr}))
			}
			begin()
			calls, stop := c.StartLoops(client, 16, time.Second, func(int, int) int { return 0 })
			time.Sleep(10 * time.Second)
			stop()
			end()
			c.SetLatency(roundTrip)
			met := 0
			for _, h := range others {
				met += h.Hits()
				h.Remove()
			}
			c.T.Logf("%d requests to the other nodes in 10 s", met)
			require.LessOrEqual(c.T, met, 5*10, "five queries a second for the map")
			require.GreaterOrEqual(c.T, calls.Failed(c.T, 0), 16*9, "the callers kept trying")
		})
	})
}
