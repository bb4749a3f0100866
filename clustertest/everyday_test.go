//go:build integration

package clustertest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// inEachDeployment runs a test in virtual time, with a client that reaches the first master with the key "b".
func inEachDeployment(t *testing.T, test func(*testing.T, *clustertest.Cluster, *slotmesh.Client)) {
	for name, cfg := range map[string]clustertest.Config{"plain": {Standalone: true}, "sentinel": {Sentinels: 1}, "cluster": {}, "elect": {Elect: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.InMemory, cfg.Replicas, cfg.Version = true, 1, "redis-7.4"
				c := clustertest.Start(t, cfg)
				test(t, c, c.Client(t, func(o *slotmesh.Options) {
					if o.Standalone {
						o.DB = 3
					}
				}))
			})
		})
	}
}

func TestFastForwardAgesTheDataAndNothingElse(t *testing.T) {
	inEachDeployment(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client) {
		ctx := t.Context()
		require.NoError(t, client.Set(ctx, "a", 1, 3*time.Hour).Err())
		require.NoError(t, client.Set(ctx, "b", 1, time.Hour).Err())
		require.NoError(t, client.HSet(ctx, "h", "short", 1, "long", 2).Err())
		require.NoError(t, client.HExpire(ctx, "h", time.Minute, "short").Err())
		cached := c.Client(t, func(o *slotmesh.Options) { o.Cache, o.DB = new(slotmesh.CacheOptions), client.DB() })
		require.NoError(t, cached.Get(ctx, "b").Err())
		time.Sleep(time.Second)
		events := c.Events()

		c.FastForward(2 * time.Hour)
		synctest.Wait()
		require.Equal(t, redis.Nil, cached.Get(ctx, "b").Err())
		require.Equal(t, time.Hour-time.Second, client.TTL(ctx, "a").Val())
		require.Equal(t, []string{"long"}, client.HKeys(ctx, "h").Val())
		require.WithinDuration(t, time.Now().Add(2*time.Hour), client.Time(ctx).Val(), time.Second)

		require.NoError(t, client.Set(ctx, "b", 2, time.Hour).Err())
		time.Sleep(time.Minute)
		require.Equal(t, 59*time.Minute, client.TTL(slotmesh.WithReadFrom(ctx, slotmesh.PreferReplica), "b").Val())
		require.Len(t, c.Events(), len(events)+1, "no node has missed another")
	})
}

func TestRestartWithDataKeepsWhatASnapshotWould(t *testing.T) {
	inEachDeployment(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client) {
		ctx := t.Context()
		require.NoError(t, client.Set(ctx, "b", 1, 3*time.Hour).Err())
		require.NoError(t, client.Set(ctx, "{b}short", 1, time.Minute).Err())
		require.NoError(t, client.XGroupCreateMkStream(ctx, "{b}stream", "group", "$").Err())
		require.NoError(t, client.FunctionLoad(ctx, "#!lua name=lib\nredis.register_function('f', function() return 1 end)").Err())

		require.NoError(t, c.Kill(c.Addr()))
		c.FastForward(time.Hour)
		for _, addr := range c.Addrs() {
			require.NoError(t, c.RestartWithData(ctx, addr))
		}
		require.NoError(t, c.WaitReady(ctx))
		require.Equal(t, 2*time.Hour, client.TTL(ctx, "b").Val().Round(time.Minute))
		require.Equal(t, redis.Nil, client.Get(ctx, "{b}short").Err())
		require.Len(t, client.XInfoGroups(ctx, "{b}stream").Val(), 1)
		_, err := c.Do(ctx, c.Addr(), "fcall", "f", 0)
		require.NoError(t, err)

		require.NoError(t, c.Restart(ctx, c.Addr()))
		require.Equal(t, redis.Nil, client.Get(ctx, "b").Err())
	})
}

func TestSetErrorFailsEveryCall(t *testing.T) {
	inEachDeployment(t, func(t *testing.T, c *clustertest.Cluster, old *slotmesh.Client) {
		ctx := t.Context()
		c.SetError("ERR out of\norder")
		for _, client := range []*slotmesh.Client{old, c.Client(t)} {
			for _, cmd := range []redis.Cmder{client.Set(ctx, "a", 1, 0), client.Get(ctx, "b"), client.Ping(ctx)} {
				require.ErrorContains(t, cmd.Err(), "ERR out of order")
			}
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, "a").Err() })
			require.ErrorContains(t, err, "ERR out of order")
		}
		c.SetError("")
		require.Equal(t, redis.Nil, old.Get(ctx, "a").Err())
	})
}
