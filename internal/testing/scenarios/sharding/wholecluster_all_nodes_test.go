//go:build integration

package sharding_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestConfigIsSetOnMastersAndReplicas(t *testing.T) {
	harness.Config{Replicas: 1}.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		before := c.Client.ConfigGet(ctx, "repl-timeout").Val()
		require.Equal(c.T, "60", before["repl-timeout"])
		require.Equal(c.T, "OK", c.Client.ConfigSet(ctx, "repl-timeout", "61").Val())
		for _, addr := range c.Addrs() {
			require.Contains(c.T, c.MustDo(addr, "config", "get", "repl-timeout"), "61", addr)
		}
		require.Equal(c.T, map[string]string{"repl-timeout": "61"}, c.Client.ConfigGet(ctx, "repl-timeout").Val())

		c.MustDo(c.Masters()[1], "config", "set", "repl-timeout", 60)
		err := c.Client.ConfigGet(ctx, "repl-timeout").Err()
		require.ErrorIs(c.T, err, slotmesh.ErrUnsupported)
		require.ErrorContains(c.T, err, "the replies of the nodes differ: use ForEachMaster")
		require.NoError(c.T, c.Client.ConfigSet(ctx, "repl-timeout", "60").Err())
	})
}

func TestCommandsForAllNodesInAPipeline(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		pipe := c.Client.Pipeline()
		set := pipe.Set(ctx, "k", 1, 0)
		length, reset := pipe.SlowLogLen(ctx), pipe.ConfigResetStat(ctx)
		list, saved, info := pipe.ClientList(ctx), pipe.LastSave(ctx), pipe.Info(ctx, "server")
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, "OK", set.Val())
		require.Equal(c.T, "OK", reset.Val())
		require.GreaterOrEqual(c.T, length.Val(), int64(0))
		require.WithinDuration(c.T, time.Now(), time.Unix(saved.Val(), 0), time.Hour)
		for _, addr := range c.Masters() {
			require.Contains(c.T, list.Val(), "laddr="+addr)
		}
		require.Contains(c.T, info.Val(), "redis_version:")
	})
}

func TestSubscribersOfAllNodesAreCounted(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, addr := range c.Masters() {
			node := redis.NewClient(&redis.Options{Addr: addr})
			c.T.Cleanup(func() { _ = node.Close() })
			sub := node.Subscribe(ctx, "news")
			c.T.Cleanup(func() { _ = sub.Close() })
			_, err := sub.Receive(ctx)
			require.NoError(c.T, err)
		}
		require.Equal(c.T, []string{"news"}, c.Client.PubSubChannels(ctx, "n*").Val())
		require.Equal(c.T, map[string]int64{"news": 3, "none": 0}, c.Client.PubSubNumSub(ctx, "news", "none").Val())
		reply, err := c.Client.Do(ctx, "pubsub", "numsub", "news").Slice()
		require.NoError(c.T, err)
		require.Equal(c.T, []any{"news", int64(3)}, reply)
	})
}

// The first master has 1 key, and the second has 99. RANDOMKEY must return each key in about 1 % of the calls. If the
// client simply picked one of the two masters at random, the first master's key would be returned in 50 % of the
// calls.
func TestRandomKeyGivesEachKeyTheSameChance(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.ErrorIs(c.T, c.Client.RandomKey(ctx).Err(), redis.Nil)
		alone := harness.KeyOn(0, "alone")
		require.NoError(c.T, c.Client.Set(ctx, alone, 1, 0).Err())
		for i := range 99 {
			require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(1, string(rune('a'+i))), 1, 0).Err())
		}
		times := 0
		for range 300 {
			key, err := c.Client.RandomKey(ctx).Result()
			require.NoError(c.T, err)
			if key == alone {
				times++
			}
		}
		require.Less(c.T, times, 30, "expected about 3")
	})
}
