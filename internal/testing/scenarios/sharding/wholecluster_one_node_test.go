//go:build integration

package sharding_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestNewerCommandsForOneNodeAreNotSentToAnyNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, args := range [][]any{
			{"backup", "start"}, {"BACKUP", "STATUS"}, {"trimslots", "ranges", 1, 0, 9}, {"sflush", 0, 9}, {"cluster", "syncslots", "ack"}, {"swapdb", 0, 1},
		} {
			err := c.Client.Do(c.Context(), args...).Err()
			require.ErrorIs(c.T, err, slotmesh.ErrUnsupported)
			require.ErrorContains(c.T, err, "ForEachMaster")
		}
		require.Zero(c.T, c.Client.Stats().Exchanges)
	})
}
