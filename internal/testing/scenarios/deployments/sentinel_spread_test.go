//go:build integration

package deployments_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/routing"
)

// withSpreadReads runs a test for each mode that spreads reads over the master and its replica. Both have the set "old".
func withSpreadReads(t *testing.T, test func(t *testing.T, servers *clustertest.Cluster, client *slotmesh.Client)) {
	integration.RequireEmbedded(t)
	for _, from := range []routing.ReadFrom{routing.ReadRandom, routing.ReadNearest, routing.PreferZone} {
		t.Run(from.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				servers := clustertest.Start(t, clustertest.Config{Sentinels: 1, Replicas: 1, InMemory: true})
				require.NoError(t, servers.Latency(servers.Masters()[0], 10*time.Millisecond))
				client := servers.Client(t, func(o *slotmesh.Options) {
					o.ReadFrom, o.Hedge = from, 1
					o.Zone, o.ZoneOf = servers.Addrs()[1], func(addr string) string { return addr }
				})
				require.NoError(t, client.SAdd(t.Context(), "old", "member").Err())
				for range 200 { // ReadNearest measures the nodes
					time.Sleep(20 * time.Millisecond)
					require.NoError(t, client.SCard(t.Context(), "old").Err())
				}
				test(t, servers, client)
			})
		})
	}
}

// requireOnlySet checks that each listing finds the set with the given name, and no other key.
func requireOnlySet(t *testing.T, client *slotmesh.Client, name string) {
	t.Helper()
	ctx := t.Context()
	require.Equal(t, []string{name}, client.Keys(ctx, "*").Val(), "KEYS")
	require.Equal(t, name, client.RandomKey(ctx).Val(), "RANDOMKEY")
	keys, _ := client.Scan(ctx, 0, "", 0).Val()
	require.Equal(t, []string{name}, keys, "SCAN")
	found, _ := client.SScan(ctx, name, 0, "", 0).Val()
	require.Equal(t, []string{"member"}, found, "SSCAN")
}

func TestListingsFindOwnWritesIfReadsAreSpread(t *testing.T) {
	withSpreadReads(t, func(t *testing.T, servers *clustertest.Cluster, client *slotmesh.Client) {
		ctx := t.Context()
		require.NoError(t, servers.Cut(servers.Addrs()[0], servers.Addrs()[1]))
		require.NoError(t, client.Rename(ctx, "old", "new").Err())
		require.NoError(t, servers.Latency(servers.Masters()[0], 30*time.Millisecond)) // slow enough for a hedged read
		var stale int64
		for range 40 {
			requireOnlySet(t, client, "new")
			require.EqualValues(t, 1, client.EvalRO(ctx, "return redis.call('exists', 'new')", nil).Val())
			p := client.Pipeline()
			old, keys := p.Exists(ctx, "old"), p.Keys(ctx, "*")
			_, err := p.Exec(ctx)
			require.NoError(t, err)
			require.Equal(t, []string{"new"}, keys.Val())
			stale += old.Val()
		}
		require.NotZero(t, stale, "reads of keys still use the replica")
	})
}

func TestOnlyReadsOfKeysAndListingsOutliveTheMasterIfReadsAreSpread(t *testing.T) {
	withSpreadReads(t, func(t *testing.T, servers *clustertest.Cluster, client *slotmesh.Client) {
		ctx := t.Context()
		require.NoError(t, servers.Kill(servers.Sentinels()[0]))
		require.NoError(t, servers.Kill(servers.Masters()[0]))
		requireOnlySet(t, client, "old")
		require.EqualValues(t, 1, client.SCard(ctx, "old").Val())
		require.Error(t, client.Ping(ctx).Err())
		require.Error(t, client.EvalRO(ctx, "return 1", nil).Err())
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.SCard(ctx, "old").Err() })
		require.Error(t, err)
	})
}
