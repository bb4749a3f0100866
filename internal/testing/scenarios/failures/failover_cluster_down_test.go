//go:build integration

package failures_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// waitAfterClusterDown makes the first master refuse increments with CLUSTERDOWN, and starts n calls. The calls
// wait until the master accepts increments again. The returned channel receives the end time of each call.
func waitAfterClusterDown(c *harness.Cluster, client *slotmesh.Client, n int) (refusing *clustertest.ActiveFault, done chan time.Time) {
	refusing = c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: "incr"}, harness.ClusterDown)
	done = make(chan time.Time, n)
	var waiting sync.WaitGroup
	c.T.Cleanup(waiting.Wait)
	for range n {
		waiting.Go(func() {
			if err := client.Incr(c.T.Context(), harness.KeyOn(0, "n")).Err(); err != nil {
				c.T.Errorf("a waiting call: %v", err)
			}
			done <- time.Now()
		})
		time.Sleep(3 * time.Millisecond) // stagger the calls, so that they do not retry at the same time
	}
	time.Sleep(2 * time.Second) // wait until the backoff between retries has grown to half a second
	require.Empty(c.T, done)
	return refusing, done
}

func TestFirstSuccessWakesCallersThatWaitAfterClusterDown(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		const callers = 100
		client, _ := c.WatchConnected(harness.RetryForever)
		refusing, done := waitAfterClusterDown(c, client, callers)
		for _, r := range c.Events.TakeRetries() {
			require.Contains(c.T, []routing.Fault{routing.FaultClusterDown}, r.Fault)
		}
		refusing.Remove()
		first := <-done
		for range callers - 1 {
			require.Equal(c.T, first, <-done, "the first success wakes the others")
		}
	})
}

func TestNewMapWakesCallersThatWaitAfterClusterDown(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		const callers = 100
		client, events := c.WatchConnected(harness.RetryForever)
		_, done := waitAfterClusterDown(c, client, callers)
		promoted := time.Now()
		promote(c)
		var ends []time.Time
		for range callers {
			ends = append(ends, <-done)
		}
		synctest.Wait() // wait for the MapChanged event, which may come after the calls have returned
		require.Len(c.T, events.Of(harness.MapChanged), 1)
		for _, at := range ends {
			require.Equal(c.T, events.Of(harness.MapChanged)[0].At, at)
		}
		c.T.Logf("done %v after the promotion", time.Since(promoted))
		require.Equal(c.T, "100", c.Value(harness.KeyOn(0, "n")))
	})
}
