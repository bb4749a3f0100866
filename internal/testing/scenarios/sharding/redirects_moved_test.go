//go:build integration

package sharding_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const mapQuery = "\r\nslots\r\n" // identifies a CLUSTER SLOTS request in the bytes that the client writes

// The client follows a MOVED without a pause, corrects the slot in its map, and starts a refresh in the
// background.
func TestMovedIsFollowedAtOnceAndCorrectsTheMap(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "k")
		require.NoError(c.T, c.Client.Set(ctx, key, "v", 0).Err())
		from, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		before := c.Client.Stats()
		held := c.Network.HoldReplies(mapQuery)
		start := time.Now()
		require.Equal(c.T, "v", c.Client.Get(ctx, key).Val())
		if c.Faults != nil {
			require.Zero(c.T, time.Since(start), "followed at once")
		}
		require.Equal(c.T, []routing.Redirect{{Op: "get", Slot: slot, From: from, To: to, Hop: 1}}, c.Events.TakeRedirects())
		held.Await(c.T)
		require.Equal(c.T, before.Refreshes, c.Client.Stats().Refreshes, "the refresh still runs")
		require.Equal(c.T, to, c.Client.SlotMap().Master(slot), "and the map is right already")
		require.Equal(c.T, from, c.Client.SlotMap().Master(slot+1), "of that slot only")
		require.Equal(c.T, "v", c.Client.Get(ctx, key).Val())
		require.Empty(c.T, c.Events.TakeRedirects(), "no further redirection")
		c.Network.Release(held)
		c.Eventually("the refresh ends", func() bool { return c.Client.Stats().Refreshes > before.Refreshes })
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot))
		require.Empty(c.T, c.Events.TakeRetries())
	})
}

// If the host in CLUSTER SLOTS, MOVED or ASK is empty, the client must use the host of the node that sent the reply.
func TestEmptyHostMeansTheNodeThatAnswered(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		preferEndpoint(c, "unknown-endpoint", c.Masters()...)
		client := c.Connect() // loads a slot map without hosts
		for i, addr := range c.Masters() {
			require.Equal(c.T, addr, client.SlotMap().Master(harness.SlotOn(i)))
		}
		key := harness.KeyIn(slot, "n")
		require.EqualValues(c.T, 1, client.Incr(ctx, key).Val())
		from, to := c.OpenSlot(slot, 1)
		require.EqualValues(c.T, 2, client.Incr(ctx, key).Val())
		require.NoError(c.T, c.FinishMigration(ctx, slot))
		require.EqualValues(c.T, 3, client.Incr(ctx, key).Val())
		require.Equal(c.T, []routing.Redirect{
			{Op: "incr", Slot: slot, Ask: true, From: from, To: to, Hop: 1}, {Op: "incr", Slot: slot, From: from, To: to, Hop: 1},
		}, c.Events.TakeRedirects())
	})
}

// A redirect can contain "?" as the host. This happens if the redirecting node is configured to announce hostnames,
// but the target node has no hostname. The client cannot follow such a redirect, so it reloads the slot map to find
// the target.
func TestUnknownHostIsLookedUpInTheMap(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "n")
		require.EqualValues(c.T, 1, c.Client.Incr(ctx, key).Val())
		from, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		preferEndpoint(c, "hostname", from) // MOVED from this node now has the host "?", because the nodes have no hostnames
		require.EqualValues(c.T, 2, c.Client.Incr(ctx, key).Val())
		require.Empty(c.T, c.Events.TakeRedirects(), "nothing to follow")
		require.NotEmpty(c.T, c.Events.TakeRetries())
		require.Equal(c.T, []string{to}, c.Events.NewMasters(slot), "from a refresh")
	})
}

// preferEndpoint sets the type of endpoint that nodes announce, until the test ends.
func preferEndpoint(c *harness.Cluster, kind string, addrs ...string) {
	c.T.Helper()
	for _, addr := range addrs {
		_, err := c.Do(c.Context(), addr, "config", "set", "cluster-preferred-endpoint-type", kind)
		if err != nil && strings.Contains(err.Error(), "Unsupported CONFIG parameter") {
			c.T.Skip("endpoint types came with Redis 7: put a redis-server of version 7 or later on the PATH")
		}
		require.NoError(c.T, err)
		c.T.Cleanup(func() {
			_, _ = c.Do(context.Background(), addr, "config", "set", "cluster-preferred-endpoint-type", "ip")
		})
	}
}
