//go:build integration

// Commands without keys apply to the whole cluster, not only to the node that receives them.

package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// fill writes n keys to each of three masters, and returns all keys, sorted.
func fill(c *harness.Cluster, n int) (keys []string) {
	for master := range 3 {
		for i := range n {
			key := harness.KeyOn(master, fmt.Sprint("whole", i))
			require.NoError(c.T, c.Client.Set(c.Context(), key, i, 0).Err())
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func TestKeysOfAllMastersAreCountedListedAndFlushed(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.FlushAll(ctx).Err()) // real servers may still have keys of earlier tests
		require.Zero(c.T, c.Client.DBSize(ctx).Val())
		want := fill(c, 5)

		size, err := c.Client.DBSize(ctx).Result()
		require.NoError(c.T, err)
		require.EqualValues(c.T, len(want), size)
		size, err = c.Client.Do(ctx, "DBSIZE").Int64()
		require.NoError(c.T, err)
		require.EqualValues(c.T, len(want), size)

		found, err := c.Client.Keys(ctx, "*whole*").Result()
		require.NoError(c.T, err)
		require.ElementsMatch(c.T, want, found)
		found, err = c.Client.Do(ctx, "keys", "*whole*").StringSlice()
		require.NoError(c.T, err)
		require.ElementsMatch(c.T, want, found)
		require.Empty(c.T, c.Client.Keys(ctx, "no such key").Val())

		require.Equal(c.T, "OK", c.Client.FlushDB(ctx).Val())
		for _, key := range want {
			require.ErrorIs(c.T, c.Client.Get(ctx, key).Err(), redis.Nil, key)
		}
	})
}

func TestLoadedScriptRunsOnEveryMaster(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.ScriptFlush(ctx).Err())
		sha, err := c.Client.ScriptLoad(ctx, "return KEYS[1]").Result()
		require.NoError(c.T, err)
		for master := range 3 {
			key := harness.KeyOn(master, "script")
			val, err := c.Client.EvalSha(ctx, sha, []string{key}).Result()
			require.NoError(c.T, err, "master %d", master)
			require.Equal(c.T, key, val)
		}
		exists, err := c.Client.ScriptExists(ctx, sha, "0000000000000000000000000000000000000000").Result()
		require.NoError(c.T, err)
		require.Equal(c.T, []bool{true, false}, exists)
		require.NoError(c.T, c.Client.ScriptFlush(ctx).Err())
		require.Equal(c.T, []bool{false}, c.Client.ScriptExists(ctx, sha).Val())
	})
}

// On each master, the commands of a pipeline run in the order of the pipeline.
func TestFlushWithinPipelineKeepsItsPlace(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		before, after := harness.KeyOn(0, "before"), harness.KeyOn(1, "after")
		pipe := c.Client.Pipeline()
		pipe.Set(ctx, before, 1, 0)
		pipe.FlushAll(ctx)
		pipe.Set(ctx, after, 1, 0)
		size := pipe.DBSize(ctx)
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, size.Val())
		require.EqualValues(c.T, 0, c.Client.Exists(ctx, before).Val())
		require.EqualValues(c.T, 1, c.Client.Exists(ctx, after).Val())
	})
}

// If all masters return the same error, the client passes its text on unchanged, as if there were only one server.
func TestErrorOfAllMastersIsTheServersOwn(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		err := c.Client.Do(c.Context(), "flushall", "no such option").Err()
		var reply redis.Error
		require.ErrorAs(c.T, err, &reply)
		require.Equal(c.T, "ERR syntax error", err.Error())
	})
}

// If one master fails, the error contains its address, and says that the other masters ran the command.
func TestErrorNamesTheMasterThatFailed(t *testing.T) {
	harness.Config{Client: func(o *slotmesh.Options) { o.Retry.MaxRetries = -1 }}.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		fill(c, 2)
		down := c.Masters()[1]
		require.NoError(c.T, c.Kill(down))
		_, err := c.Client.DBSize(ctx).Result()
		require.ErrorContains(c.T, err, "1 of 3 masters failed: "+down)
		err = c.Client.FlushAll(ctx).Err()
		require.ErrorContains(c.T, err, "1 of 3 masters failed: "+down)
		var failed *slotmesh.Error
		require.ErrorAs(c.T, err, &failed)
		require.Equal(c.T, slotmesh.Unknown, failed.Outcome, "two masters ran it, one did not")
		require.False(c.T, slotmesh.SafeToRetry(err))
		require.EqualValues(c.T, 0, c.Client.Exists(ctx, harness.KeyOn(0, "whole0")).Val())
	})
}

// A command for all masters must also reach a new master that the client does not know yet. In this test, the new
// master gets its first slots after the client has loaded the slot map, and no redirect tells the client about it.
func TestMasterThatHasJoinedIsReached(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, joined := c.Context(), false
		client := c.Connect(func(o *slotmesh.Options) {
			o.ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
				slots, err := c.Client.ClusterSlots(ctx).Result()
				for i := range slots {
					if !joined && slots[i].Nodes[0].Addr == c.Masters()[2] {
						slots[i].Nodes[0].Addr = c.Masters()[1]
					}
				}
				return slots, err
			}
		})
		require.NoError(c.T, client.Ping(ctx).Err())
		keys := fill(c, 2)
		joined = true
		time.Sleep(2 * time.Second)
		require.EqualValues(c.T, len(keys), client.DBSize(ctx).Val())
		require.ElementsMatch(c.T, keys, client.Keys(ctx, "*").Val())
		require.NoError(c.T, client.FlushAll(ctx).Err())
		require.Zero(c.T, c.Client.DBSize(ctx).Val())
	})
}
