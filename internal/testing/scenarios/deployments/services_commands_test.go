//go:build integration

package deployments_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Renamed commands stand for those of a newer server or of a module.
func TestUnknownCommandsWithMovableKeysReachTheirNode(t *testing.T) {
	lines := []string{"rename-command zunion new.union", "rename-command xread new.read", "user uninformed on nopass ~* +@all -command"}
	harness.Config{Lines: lines}.OwnReal(t, func(c *harness.Cluster) {
		for _, user := range []string{"default", "uninformed"} {
			for _, protocol := range []int{2, 3} {
				ctx := c.Context()
				client := c.Connect(func(o *slotmesh.Options) { o.Username, o.AuthEmptyPassword, o.Protocol = user, true, protocol })
				for i := range c.Masters() {
					key := harness.KeyOn(i, "set")
					require.NoError(c.T, client.ZAdd(ctx, key, redis.Z{Member: "m"}).Err())
					require.Equal(c.T, []any{"m"}, client.Do(ctx, "new.union", 1, key).Val())
					require.ErrorIs(c.T, client.Do(ctx, "new.read", "count", 1, "streams", harness.KeyOn(i, "stream"), 0).Err(), redis.Nil)
				}
				if user == "default" && realcluster.ServerVersion(c.T).Major >= 7 {
					require.Zero(c.T, client.Stats().Moved, "the key specifications name the keys")
				}
			}
		}
	})
}

func TestSearchCursorStaysWithItsNode(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		var mu sync.Mutex
		var asked []string
		c.Network.Intercept(func(addr string, args []string) string {
			if !strings.HasPrefix(strings.ToLower(args[0]), "ft.") {
				return ""
			}
			mu.Lock()
			defer mu.Unlock()
			asked = append(asked, addr)
			return "*2\r\n*1\r\n:0\r\n:7\r\n"
		})
		ctx, client := c.Context(), c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica })
		for i := range 5 {
			index := fmt.Sprint("index", i)
			asked = nil
			require.NoError(c.T, client.Do(ctx, "FT.AGGREGATE", index, "*", "WITHCURSOR").Err())
			require.NoError(c.T, client.Do(ctx, "FT.CURSOR", "READ", index, 7).Err())
			require.NoError(c.T, client.Do(ctx, "FT.CURSOR", "DEL", index, 7).Err())
			require.Equal(c.T, []string{asked[0], asked[0], asked[0]}, asked)
		}
	})
}

// RediSearch without a coordinator takes the name of an index for a key.
func TestSearchCommandsFollowMoved(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slots := c.Client.SlotMap()
		c.Network.Intercept(func(addr string, args []string) string {
			if !strings.HasPrefix(args[0], "FT.") {
				return ""
			}
			if slot := hashtag.Slot(args[1]); slots.Master(slot) != addr {
				return fmt.Sprintf("-MOVED %d %s\r\n", slot, slots.Master(slot))
			}
			return "+OK\r\n"
		})
		ctx, client := c.Context(), c.Connect()
		for i := range 30 {
			index := fmt.Sprint("index", i)
			require.NoError(c.T, client.Do(ctx, "FT.CREATE", index, "SCHEMA", "title", "TEXT").Err())
			_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.Do(ctx, "FT.SEARCH", index, "*")
				p.Do(ctx, "FT.DROPINDEX", index)
				return nil
			})
			require.NoError(c.T, err)
		}
		require.Positive(c.T, client.Stats().Moved)
	})
}

func TestVectorSetCommandWaitsLikeAnyOther(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 8))
	harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
		ctx, key, owner := c.Context(), harness.KeyOn(0, "vectors"), c.Masters()[0]
		c.MustDo(owner, "config", "set", "min-replicas-to-write", 1)
		added := make(chan error, 1)
		c.Callers.Go(func() { added <- c.Client.VAdd(ctx, key, "e", &redis.VectorValues{Val: []float64{1, 2}}).Err() })
		c.Eventually("a retry", func() bool { return c.Client.Stats().Retries > 0 || len(added) > 0 })
		c.MustDo(owner, "config", "set", "min-replicas-to-write", 0)
		require.NoError(c.T, <-added)
		require.EqualValues(c.T, 1, c.Client.VCard(ctx, key).Val())
	})
}

func TestSlotStatsAreThoseOfTheWholeCluster(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 2), realcluster.Valkey(8, 0))
	harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for i := range c.Masters() {
			for n := range i + 1 {
				require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(i, fmt.Sprint(n)), 1, 0).Err())
			}
		}
		all, err := c.Client.ClusterSlotStats(ctx, 0, 16383).Result()
		require.NoError(c.T, err)
		require.Len(c.T, all, 16384)
		require.EqualValues(c.T, 16383, all[16383].Slot)
		top, err := c.Client.ClusterSlotStatsOrderBy(ctx, &redis.ClusterSlotStatsOrderByArgs{Metric: "key-count", Limit: 2}).Result()
		require.NoError(c.T, err)
		require.Len(c.T, top, 2)
		require.Equal(c.T, []int64{3, 2}, []int64{top[0].KeyCount, top[1].KeyCount})

		for _, protocol := range []int{2, 3} {
			bridge := redis.NewClusterClient(c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol }).RedisClusterOptions())
			defer bridge.Close()
			require.Equal(c.T, all, bridge.ClusterSlotStats(ctx, 0, 16383).Val())
			require.Equal(c.T, top, bridge.ClusterSlotStatsOrderBy(ctx, &redis.ClusterSlotStatsOrderByArgs{Metric: "key-count", Limit: 2}).Val())
		}
	})
}

func TestSaveConfigReachesAllNodes(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		saved := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "cluster saveconfig"}, Kind: clustertest.Answer, Count: -1})
		require.NoError(c.T, c.Client.ClusterSaveConfig(c.Context()).Err())
		require.Equal(c.T, len(c.Addrs()), saved.Hits())
	})
}
