//go:build integration

package client_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// changes returns the state changes of nodes and circuit breakers that the client has reported.
func changes(c *harness.Cluster) (texts []string) {
	synctest.Wait()
	for _, event := range c.Events.Of(harness.Suspect, harness.Down, harness.Up, harness.BreakerOpened, harness.BreakerChanged) {
		if change, ok := event.Detail.(routing.BreakerChange); ok {
			texts = append(texts, fmt.Sprintf("%v to %v", change.From, change.To))
		} else {
			texts = append(texts, string(event.Kind))
		}
	}
	c.Events.Forget()
	return texts
}

func TestNodeThatHangsIsReportedAsSuspectAndUp(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		start := time.Now()
		c.StartCall(func(context.Context) error { return c.Read(c.Within(5*time.Second), 0, 0) })
		time.Sleep(390 * time.Millisecond)
		require.Empty(c.T, changes(c))
		time.Sleep(60 * time.Millisecond)
		synctest.Wait()
		suspicions := c.Events.Of(harness.Suspect)
		require.Len(c.T, suspicions, 1)
		require.Equal(c.T, routing.NodeChange{Addr: c.Masters()[0]}, suspicions[0].Detail)
		require.Equal(c.T, []string{"suspect"}, changes(c), "the breaker stays closed")
		require.Equal(c.T, routing.NodeSuspect, statsOf(c, 0).Health)

		time.Sleep(time.Second)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		c.Callers.Wait()
		time.Sleep(100 * time.Millisecond)
		up := c.Events.Of(harness.Up)
		require.Equal(c.T, []string{"up"}, changes(c))
		change := up[0].Detail.(routing.NodeChange)
		require.Equal(c.T, c.Masters()[0], change.Addr)
		require.NoError(c.T, change.Err)
		require.InDelta(c.T, (time.Since(start) - 500*time.Millisecond).Seconds(), change.Down.Seconds(), 0.1)
		require.Equal(c.T, routing.NodeUp, statsOf(c, 0).Health)
	})
}

func TestShortStallIsNotReported(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		c.StartReads(0)
		time.Sleep(250 * time.Millisecond)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		c.Callers.Wait()
		require.Empty(c.T, changes(c))
	})
}

// A killed node causes these events:
//  1. Its circuit breaker opens, and the node is reported as down. Both happen exactly once.
//  2. The breaker lets single trial requests through.
//  3. When the node is back, a trial succeeds. The breaker closes, and the node is reported as up.
func TestKilledNodeIsReportedAsDownAndUp(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Kill(c.Masters()[0]))
		start := time.Now()
		require.ErrorIs(c.T, c.Read(c.Within(2*time.Second), 0, 0), context.DeadlineExceeded)
		synctest.Wait()
		nodes := c.Events.Of(harness.Suspect, harness.Down, harness.Up)
		require.Len(c.T, nodes, 1)
		require.Error(c.T, nodes[0].Detail.(routing.NodeChange).Err)
		texts := changes(c)
		require.Equal(c.T, []string{"closed to open", "down"}, texts[:2])
		for i, text := range texts[2:] {
			require.Equal(c.T, []string{"open to half-open", "half-open to open"}[i%2], text)
		}

		require.NoError(c.T, c.Restart(c.T.Context(), c.Masters()[0]))
		require.ErrorIs(c.T, c.Client.Get(c.T.Context(), harness.KeyOn(0, "new")).Err(), redis.Nil)
		synctest.Wait()
		up := c.Events.Of(harness.Up)
		texts = changes(c)
		closed := slices.Index(texts, "half-open to closed")
		require.GreaterOrEqual(c.T, closed, 0, texts)
		require.Equal(c.T, "up", texts[len(texts)-1])
		require.Len(c.T, texts, closed+2, "nothing after that")
		require.InDelta(c.T, time.Since(start).Seconds(), up[0].Detail.(routing.NodeChange).Down.Seconds(), 0.3)
		require.Equal(c.T, routing.BreakerClosed, statsOf(c, 0).Breaker)
	})
}

// A call is slow if it takes 100 ms or longer, including retries and pauses. Blocking commands are never
// reported as slow.
func TestSlowCallsAreReported(t *testing.T) {
	var slow []routing.Slow
	cfg := harness.Config{Client: func(o *slotmesh.Options) {
		o.Trace.Slow = func(s routing.Slow) { slow = append(slow, s) }
	}}
	cfg.Embedded(t, func(c *harness.Cluster) {
		ctx := c.T.Context()
		c.Fill()
		c.OpenConnections(c.Client)
		require.NoError(c.T, c.Faults.Latency(c.Masters()[0], 99*time.Millisecond))
		require.NoError(c.T, c.Read(c.Within(time.Second), 0, 0))
		require.Empty(c.T, slow)

		require.NoError(c.T, c.Faults.Latency(c.Masters()[0], 100*time.Millisecond))
		require.NoError(c.T, c.Read(c.Within(time.Second), 0, 0))
		require.EqualExportedValues(c.T, []routing.Slow{{
			Op: "get", Ops: 1, Slot: 0, Took: 100 * time.Millisecond,
			Addr: c.Masters()[0], Waited: "100ms for a reply from " + c.Masters()[0],
		}}, slow)

		require.ErrorIs(c.T, c.Client.BLPop(ctx, time.Second, harness.KeyOn(0, "list")).Err(), redis.Nil)
		require.Len(c.T, slow, 1)

		p := c.Client.Pipeline()
		p.Get(ctx, harness.KeyOn(1, "0"))
		p.Incr(ctx, harness.KeyOn(0, "0"))
		p.Get(ctx, harness.KeyOn(2, "0"))
		_, err := p.Exec(ctx)
		require.Error(c.T, err)
		require.Len(c.T, slow, 2)
		require.Equal(c.T, "get of 3, slot 6000", fmt.Sprintf("%s of %d, slot %d", slow[1].Op, slow[1].Ops, slow[1].Slot))
		require.Equal(c.T, err, slow[1].Err)

		require.NoError(c.T, c.Faults.Latency(c.Masters()[0], 0))
		c.AnswerErrors(clustertest.Selector{Command: "set"}, slices.Repeat([]string{harness.Loading}, 8)...)
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(0, "loading"), 1, 0).Err())
		require.Len(c.T, slow, 3)
		require.Greater(c.T, slow[2].Took, 200*time.Millisecond)
	})
}
