//go:build integration

package sharding_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A refresh starts, then a MOVED reply names the slot's new master, and then the refresh returns the old master. This
// stale result must not overwrite the new master in the slot map.
func TestOlderRefreshDoesNotUndoMoved(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		require.EqualValues(c.T, 1, c.Client.Incr(ctx, key).Val())
		_, to, _ := c.OwnerAndOthers(slot)
		held := c.Network.HoldReplies(mapQuery)
		refreshed := make(chan error, 1)
		go func() { refreshed <- c.Client.Refresh(ctx) }()
		held.Await(c.T) // the delayed reply contains the old slot map
		c.MoveSlot(slot, to)
		require.EqualValues(c.T, 2, c.Client.Incr(ctx, key).Val())
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot))
		c.Network.Release(held)
		require.NoError(c.T, <-refreshed)
		require.NoError(c.T, c.Client.Refresh(ctx))
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot), "the map did not go back")
	})
}

func TestLateMovedDoesNotUndoNewerMap(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		require.EqualValues(c.T, 1, c.Client.Incr(ctx, key).Val())
		from, second, third := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, second)
		held := c.Network.HoldReplies("late")
		incremented := make(chan error, 1)
		go func() { incremented <- c.Client.Incr(ctx, harness.KeyIn(slot, "late")).Err() }()
		held.Await(c.T) // the delayed reply is a MOVED to the second master
		c.MoveSlot(slot, third)
		c.Eventually("the map has the third master", func() bool {
			return c.Client.Refresh(ctx) == nil && c.Client.SlotMap().Master(slot) == third
		})
		known := c.Events.NewMasters(slot)
		c.Network.Release(held)
		require.NoError(c.T, <-incremented)
		require.Equal(c.T, known, c.Events.NewMasters(slot), "from %s, never to %s again", from, second)
		require.Equal(c.T, third, c.Client.SlotMap().Master(slot))
		require.Equal(c.T, "1", c.Value(harness.KeyIn(slot, "late")))
	})
}

func TestWrongMapEntryCostsOneRedirect(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		from, second, third := c.OwnerAndOthers(slot)
		require.EqualValues(c.T, 1, c.Client.Incr(ctx, key).Val())
		clients := []*slotmesh.Client{c.Client, c.Connect(), c.Connect()}
		for i, to := range []string{second, third, from, second, from} {
			c.MoveSlot(slot, to)
			client := clients[i%len(clients)] // the clients take turns, so each client has missed some of the earlier moves
			require.EqualValues(c.T, i+2, client.Incr(ctx, key).Val())
			require.LessOrEqual(c.T, len(c.Events.TakeRedirects()), 1, "move %d", i+1)
		}
	})
}

// A slot moves, but one node still reports the old master. The client must believe the majority.
func TestMajorityOfNodesDecidesTheMap(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		_, to, behind := c.OwnerAndOthers(slot)
		require.NoError(c.T, c.Faults.Lag(behind))
		c.MoveSlot(slot, to)
		for range 30 {
			require.NoError(c.T, c.Client.Refresh(ctx))
			for _, addr := range c.Events.NewMasters(slot) {
				require.Equal(c.T, to, addr)
			}
			client := c.Connect()
			require.Equal(c.T, to, client.SlotMap().Master(slot), "two of three seeds say so")
		}
		c.Eventually("the client knows the new master", func() bool {
			return c.Client.Refresh(ctx) == nil && c.Client.SlotMap().Master(slot) == to
		})
		for range 30 {
			require.NoError(c.T, c.Client.Refresh(ctx))
		}
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot), "the outdated node is not believed")
	})
}

// A MOVED reply names the new master of a slot. Only one node answers CLUSTER SLOTS, and it names the old master.
// The client must resolve this conflict with the config epochs from CLUSTER NODES.
func TestConfigEpochDecidesWithoutMajority(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		require.EqualValues(c.T, 1, c.Client.Incr(ctx, key).Val())
		from, to, behind := c.OwnerAndOthers(slot)
		require.NoError(c.T, c.Faults.Lag(behind))
		c.MoveSlot(slot, to)
		for _, addr := range []string{from, to} { // these nodes refuse CLUSTER SLOTS, but answer CLUSTER NODES
			c.AnswerAll(clustertest.Selector{Addr: addr, Command: "cluster slots"}, harness.Loading)
		}
		require.EqualValues(c.T, 2, c.Client.Incr(ctx, key).Val())
		for range 10 {
			require.NoError(c.T, c.Client.Refresh(ctx))
		}
		require.NotEmpty(c.T, c.Requests("cluster nodes"))
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot))
	})
}
