package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"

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
