//go:build integration

package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestOneCommandInSixteenIsMeasured(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		const n = 1600
		ctx, client := c.Context(), c.Connect(c.Direct)
		before := client.Stats()
		for range n {
			require.NoError(c.T, client.Incr(ctx, "k").Err())
		}
		after := client.Stats()
		require.EqualValues(c.T, n, after.Commands-before.Commands)
		require.EqualValues(c.T, n, after.Exchanges-before.Exchanges)
		require.Zero(c.T, after.Running)
		measured := int64(0)
		for _, node := range after.Nodes {
			measured += node.Latency.Count()
		}
		require.InDelta(c.T, n/16, measured, n/32)
		require.Len(c.T, after.HotSlots, 1)
	})
}

// Each call reaches the same two nodes in the same order, and waits longest for the first.
func TestAllNodesAndSlotsOfACallAreMeasured(t *testing.T) {
	const masters, calls = 2, 6400 // with 800 samples, the tolerance of a share is five standard deviations
	harness.Config{Masters: masters}.Embedded(t, func(c *harness.Cluster) {
		c.OpenConnections(c.Client)
		latency := func(i int) time.Duration { return 16 * time.Millisecond >> i }
		var keys []string
		for i, addr := range c.Masters() {
			require.NoError(c.T, c.Faults.Latency(addr, latency(i)))
			keys = append(keys, harness.KeyIn(uint16(i*hashtag.Slots/masters+1), "k"))
		}
		for range calls {
			require.NoError(c.T, c.Client.MGet(c.T.Context(), keys...).Err())
		}
		hot := c.Client.Stats().HotSlots
		for i := range masters {
			measured := statsOf(c, i).Latency
			require.InDelta(c.T, calls/16, measured.Count(), calls/32)
			require.InEpsilon(c.T, latency(i), measured.Quantile(0.5), 0.25)
			require.InDelta(c.T, 1.0/masters, hot[i].Share, 0.1)
		}
	})
}
