//go:build integration

package sharding_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A Valkey replica knows when a slot of its master is migrating. It replies ASK for a key that has moved.
func TestReplicaReadFollowsAsk(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	harness.Config{Replicas: 1}.Real(t, func(c *harness.Cluster) {
		ctx, slot, replica := c.Context(), c.NewSlot(), c.Addrs()[3]
		key := harness.KeyIn(slot, "k")
		replicaHas := func(n int64) {
			c.Eventually(fmt.Sprintf("the replica has %d keys", n), func() bool { return c.MustDo(replica, "dbsize") == n })
		}
		require.NoError(t, c.Client.Set(ctx, key, "v", 0).Err())
		replicaHas(1)
		_, to := c.OpenSlot(slot, 1)
		replicaHas(0)

		client, events := c.Watch(func(o *slotmesh.Options) { o.ReadFrom = routing.ReadReplica })
		value, err := client.Get(ctx, key).Result()
		require.NoError(t, err)
		require.Equal(t, "v", value)
		hops := events.TakeRedirects()
		require.Len(t, hops, 1)
		require.True(t, hops[0].Ask)
		require.Equal(t, []string{replica, to}, []string{hops[0].From, hops[0].To})
	})
}
