//go:build integration

package client_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// If no node serves a slot, only the keys of this slot have an error.
func TestClientWorksWithoutFullCoverage(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		c.Discard() // later tests must not use this cluster, because the slot may stay unassigned
		const slot = 16000
		ctx, old := c.Context(), c.Connect(c.Direct, harness.NoRetries)
		for range 3 { // delete the slot several times, because a late cluster bus message may restore its owner
			for _, addr := range slices.Backward(c.Addrs()) {
				_, _ = c.Do(ctx, addr, "cluster", "delslots", slot)
			}
		}
		c.Eventually("the map lacks the slot", func() bool {
			return old.Refresh(ctx) == nil && len(old.SlotMap().Uncovered()) == 1
		})
		client := c.Connect(c.Direct, harness.NoRetries)
		require.Len(c.T, client.SlotMap().Uncovered(), 1)
		require.EqualValues(c.T, slot, client.SlotMap().Uncovered()[0].First)
		c.RequireWorks(client)

		lost := harness.KeyIn(slot, "lost")
		err := client.Set(ctx, lost, "x", 0).Err()
		require.ErrorIs(c.T, err, slotmesh.ErrUncovered)
		require.ErrorContains(c.T, err, "16000")
		require.True(c.T, slotmesh.SafeToRetry(err))
		served := harness.KeysOfMasters(client, 1)
		values, err := batch.MGet(ctx, client, append(served, lost))
		require.ErrorIs(c.T, err, slotmesh.ErrUncovered)
		require.Len(c.T, values.Map(), len(served)-missing(values))
		require.ErrorIs(c.T, values.Err(len(served)), slotmesh.ErrUncovered)
	})
}

// missing counts the keys that do not exist. It does not count keys that have an error.
func missing(v *batch.Values) (n int) {
	for _, value := range v.All() {
		if !value.OK && value.Err == nil {
			n++
		}
	}
	return n
}
