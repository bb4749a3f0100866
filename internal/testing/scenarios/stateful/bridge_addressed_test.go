//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestNodeClientOfABridgeRefusesWhatItCannotDoAsAddressed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), clusterBridge(c.T, c.Client)
		const advice = "use a node client of the *slotmesh.Client"
		require.NoError(t, rdb.Set(ctx, harness.KeyOn(1, "k"), "kept", 0).Err())
		master, err := rdb.MasterForKey(ctx, harness.KeyOn(0, "k"))
		require.NoError(t, err)
		inLoop := func(args []any) error {
			return rdb.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error { return node.Do(ctx, args...).Err() })
		}
		for _, args := range [][]any{{"info"}, {"info", "server", "memory"}, {"eval", "return 1", 0}} {
			require.ErrorContains(t, master.Do(ctx, args...).Err(), advice, args)
			require.ErrorContains(t, inLoop(args), advice, args)
			_, err := master.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Do(ctx, args...).Err() })
			require.ErrorContains(t, err, advice, args)
			require.NoError(t, rdb.Do(ctx, args...).Err(), args)
		}
		changes := [][]any{{"flushdb"}, {"flushall"}, {"config", "set", "maxmemory", 0}, {"function", "flush"}, {"script", "flush"}}
		for _, args := range changes {
			require.ErrorContains(t, master.Do(ctx, args...).Err(), advice, args)
			_, err := master.Pipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, "k"); return p.Do(ctx, args...).Err() })
			require.ErrorContains(t, err, advice, args)
		}
		require.Equal(t, "kept", c.Value(harness.KeyOn(1, "k")))
		for _, args := range changes {
			require.NoError(t, inLoop(args), args)
			require.NoError(t, rdb.Do(ctx, args...).Err(), args)
		}
		require.Zero(t, rdb.DBSize(ctx).Val())
	})
}

func TestNodeClientOfABridgeRefusesNothingWithOneMaster(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		master, err := clusterBridge(c.T, c.Client).MasterForKey(c.Context(), "k")
		require.NoError(c.T, err)
		require.NoError(c.T, master.Info(c.Context()).Err())
		require.NoError(c.T, master.FlushDB(c.Context()).Err())
	})
}

func TestNodeClientOfABridgeTellsTheVersion(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, rdb := c.Context(), clusterBridge(c.T, c.Client)
		check := func(ctx context.Context, node *redis.Client) error {
			assert.Contains(c.T, node.Info(ctx, "server").Val(), "redis_version:")
			assert.NotEmpty(c.T, node.InfoMap(ctx, "SERVER").Item("Server", "redis_version"))
			return nil
		}
		require.NoError(c.T, rdb.ForEachMaster(ctx, check))
		master, err := rdb.MasterForKey(ctx, "k")
		require.NoError(c.T, err)
		require.NoError(c.T, check(ctx, master))
	})
}

func TestForEachMasterOfABridgeConfiguresOnlyMasters(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), clusterBridge(c.T, c.Client)
		const name = "maxmemory-policy"
		configure := func(value string) func(context.Context, *redis.Client) error {
			return func(ctx context.Context, node *redis.Client) error {
				if err := node.ConfigSet(ctx, name, value).Err(); err != nil {
					return err
				}
				got, err := node.ConfigGet(ctx, name).Result()
				assert.Equal(t, value, got[name])
				return err
			}
		}
		have := func(value string) func(context.Context, *redis.Client) error {
			return func(ctx context.Context, node *redis.Client) error {
				assert.Equal(t, value, node.ConfigGet(ctx, name).Val()[name])
				return nil
			}
		}
		require.NoError(t, rdb.ForEachShard(ctx, configure("allkeys-lru")))
		require.NoError(t, rdb.ForEachMaster(ctx, configure("volatile-lru")))
		require.NoError(t, c.Client.ForEachMaster(ctx, have("volatile-lru")))
		require.NoError(t, c.Client.ForEachSlave(ctx, have("allkeys-lru")))

		masters := c.Masters()
		replica, promoted := c.Faults.Replicas(masters[0])[0], c.Faults.Replicas(masters[1])[0]
		require.NoError(t, errors.Join(c.Kill(replica), c.Kill(masters[1]), c.Faults.Promote(ctx, promoted)))
		time.Sleep(time.Minute) // until the cluster has marked both as failed
		ctx = t.Context()       // a deadline would let the last call wait for the replica
		require.NoError(t, rdb.ForEachMaster(ctx, configure("noeviction")))
		require.ErrorContains(t, rdb.ForEachShard(ctx, configure("noeviction")), replica)
	})
}

func TestPingOfEachNodeOfABridgeNoticesADeadOne(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), clusterBridge(c.T, c.Client)
		var deep func(ctx context.Context, node *redis.Client, frames int) error
		deep = func(ctx context.Context, node *redis.Client, frames int) error {
			if frames == 0 {
				return node.Ping(ctx).Err()
			}
			return deep(ctx, node, frames-1)
		}
		ping := func(ctx context.Context, node *redis.Client) error { return deep(ctx, node, 200) }
		c.AnswerAll(clustertest.Selector{Command: "readonly"}, "NOPERM User app has no permissions to run the 'readonly' command")
		require.NoError(t, rdb.ForEachShard(ctx, ping))
		replica := c.Faults.Replicas(c.Masters()[0])[0]
		require.NoError(t, c.Kill(replica))
		require.ErrorContains(t, rdb.ForEachShard(ctx, ping), replica)
		require.NoError(t, rdb.ForEachMaster(ctx, ping))
		require.NoError(t, c.Kill(c.Masters()[2]))
		require.ErrorContains(t, rdb.ForEachMaster(ctx, ping), c.Masters()[2])
		require.NoError(t, rdb.Ping(ctx).Err())
	})
}

func TestWatchOfABridgeRunsAScriptWithoutKeys(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, clusterBridge(c.T, c.Client).Watch(ctx, func(tx *redis.Tx) error { return tx.Eval(ctx, "return 1", nil).Err() }, "key"))
	})
}

func storeAndQueue(ctx context.Context, client *slotmesh.Client) error {
	rdb := redis.NewClient(client.RedisOptions())
	defer rdb.Close()
	_, err := rdb.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.Set(ctx, harness.KeyOn(0, "job"), "data", 0)
		return p.LPush(ctx, harness.KeyOn(1, "queue"), "job").Err()
	})
	return err
}

func TestPipelineOfABridgeStoresAJobBeforeItQueuesIt(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "set"}, Delay: time.Second})
		stored := make(chan error, 1)
		c.Callers.Go(func() { stored <- storeAndQueue(ctx, c.Client) })
		require.NoError(c.T, c.Client.BRPop(ctx, time.Minute, harness.KeyOn(1, "queue")).Err())
		require.Equal(c.T, "data", c.Value(harness.KeyOn(0, "job")))
		require.NoError(c.T, <-stored)
	})
}

func TestPipelineOfABridgeQueuesNoJobThatItCouldNotStore(t *testing.T) {
	for name, disturb := range map[string]func(c *harness.Cluster){
		"dead master": func(c *harness.Cluster) { require.NoError(c.T, c.Kill(c.Masters()[0])) },
		"hung master": func(c *harness.Cluster) { c.PauseNodes(c.Masters()[0]) },
		"full master": func(c *harness.Cluster) {
			c.AnswerAll(clustertest.Selector{Command: "set"}, "OOM command not allowed when used memory > 'maxmemory'.")
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				disturb(c)
				require.Error(c.T, storeAndQueue(context.Background(), c.Client))
				require.EqualValues(c.T, 0, c.MustDo(c.Masters()[1], "dbsize"))
			})
		})
	}
}
