//go:build integration

package client_test

import (
	"context"
	"net"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// No timer or goroutine may keep a closed client in memory.
func TestClosedClientIsFreed(t *testing.T) {
	harness.Config{Replicas: 1}.Sockets(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		use := func() weak.Pointer[routing.Router] {
			const seed = "seed.example:6379" // no slot map lists it, so the client retires this node
			var subscription *redis.PubSub   // the client reaches it through the dialer
			client := slotmesh.NewWith(&slotmesh.Options{
				Addrs: []string{seed}, Cache: &slotmesh.CacheOptions{}, Zone: "here", ReadFrom: slotmesh.PreferReplica, Hedge: 0.1,
				Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					runtime.KeepAlive(&subscription)
					if addr == seed {
						addr = c.Addrs()[0]
					}
					return c.Dialer(ctx, network, addr)
				},
			}, nil)
			defer client.Close()
			require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
			require.Equal(t, redis.Nil, client.Get(ctx, "missing").Err())
			require.Equal(t, redis.Nil, client.Do(ctx, "blpop", "list", "0.001").Err())
			require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "k").Err() }, "k"))
			require.NoError(t, client.ForEachShard(ctx, func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }))
			subscription = client.Subscribe(ctx, "news")
			_, err := subscription.Receive(t.Context())
			require.NoError(t, err)
			return weak.Make(client.Router())
		}
		router := use()
		freed := func() bool { runtime.GC(); return router.Value() == nil }
		require.Eventually(t, freed, harness.Timeout/2, 10*time.Millisecond)
	})
}
