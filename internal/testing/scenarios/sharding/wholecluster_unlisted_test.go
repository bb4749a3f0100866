//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// withNewMaster runs a test on two masters with slots, and one that has joined and has none.
func withNewMaster(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client, added string)) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Masters: 2, Spares: 1, Elect: true, InMemory: true})
		added := c.Spares()[0]
		host, port, _ := net.SplitHostPort(added)
		_, err := c.Do(t.Context(), c.Masters()[0], "cluster", "meet", host, port)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		test(t, c, c.Client(t), added)
	})
}

func mastersOf(t *testing.T, client *slotmesh.Client) (addrs []string) {
	var mu sync.Mutex
	require.NoError(t, client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
		mu.Lock()
		addrs = append(addrs, node.Options().Addr)
		mu.Unlock()
		return node.Ping(ctx).Err()
	}))
	return addrs
}

func TestMasterWithoutSlotsIsReached(t *testing.T) {
	withNewMaster(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client, added string) {
		ctx, keys := t.Context(), []string{harness.KeyIn(0, "a"), harness.KeyIn(0, "b")}
		require.NoError(t, client.MSet(ctx, keys[0], 1, keys[1], 2).Err())
		require.NoError(t, c.BeginMigration(ctx, 0, added))
		_, err := c.MoveKeys(ctx, 0, 1)
		require.NoError(t, err)

		require.ElementsMatch(t, append(slices.Clone(c.Masters()), added), mastersOf(t, client))
		require.ElementsMatch(t, keys, client.Keys(ctx, "*").Val())
		require.EqualValues(t, 2, client.DBSize(ctx).Val())
		require.NoError(t, client.ConfigSet(ctx, "maxmemory-policy", "allkeys-lru").Err())
		policy, err := c.Do(ctx, added, "config", "get", "maxmemory-policy")
		require.NoError(t, err)
		require.Contains(t, policy, "allkeys-lru")

		pipe := client.Pipeline()
		pipe.FlushAll(ctx)
		pipe.Set(ctx, harness.KeyIn(0, "later"), 1, 0)
		_, err = pipe.Exec(ctx)
		require.NoError(t, err)
		left, err := c.Keys(ctx, added)
		require.NoError(t, err)
		require.Equal(t, []string{harness.KeyIn(0, "later")}, left)
	})
}

func TestLibraryCanBeDeletedAlthoughANewMasterLacksIt(t *testing.T) {
	withNewMaster(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client, _ string) {
		for _, addr := range c.Masters() {
			_, err := c.Do(t.Context(), addr, "function", "load", library("lib", 1))
			require.NoError(t, err)
		}
		require.NoError(t, client.FunctionDelete(t.Context(), "lib").Err())
		require.EqualError(t, client.FunctionDelete(t.Context(), "lib").Err(), "ERR Library not found")
	})
}

func TestFailedMasterWithoutSlotsIsSkippedExceptByAChangeOfSettings(t *testing.T) {
	withNewMaster(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client, added string) {
		ctx := t.Context()
		require.NoError(t, c.Kill(added))
		for _, pause := range []time.Duration{0, time.Minute} { // before and after the cluster has noticed
			time.Sleep(pause)
			require.ElementsMatch(t, c.Masters(), mastersOf(t, client))
			for _, cmd := range []redis.Cmder{client.FlushAll(ctx), client.Keys(ctx, "*"), client.ClientList(ctx), client.SlowLogReset(ctx)} {
				require.NoError(t, cmd.Err(), cmd.Name())
			}
			for _, cmd := range []redis.Cmder{client.ConfigSet(ctx, "maxmemory-policy", "allkeys-lru"), client.ACLDelUser(ctx, "leaked")} {
				require.ErrorContains(t, cmd.Err(), "1 of 3 nodes failed: "+added)
				require.Equal(t, slotmesh.Unknown, slotmesh.OutcomeOf(cmd.Err()))
			}
		}
	})
}

func TestUserWhoMayNotListTheNodesReachesThoseOfTheSlotMap(t *testing.T) {
	withNewMaster(t, func(t *testing.T, c *clustertest.Cluster, client *slotmesh.Client, _ string) {
		c.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "cluster nodes"}, Count: -1, Kind: clustertest.Answer,
			Reply: "-NOPERM this user has no permissions to run the 'cluster|nodes' command\r\n",
		})
		require.ElementsMatch(t, c.Masters(), mastersOf(t, client))
		require.NoError(t, client.Keys(t.Context(), "*").Err())
		require.NoError(t, client.ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
	})
}

func TestChangeOfSettingsNamesAReplicaThatHasLeftTheSlotMap(t *testing.T) {
	harness.Config{Replicas: 1, Elect: true}.Embedded(t, func(c *harness.Cluster) {
		replica := c.Faults.Replicas(c.Masters()[0])[0]
		require.NoError(c.T, c.Kill(replica))
		time.Sleep(time.Minute)
		require.ErrorContains(c.T, c.Client.ACLDelUser(c.Context(), "leaked").Err(), "1 of 6 nodes failed: "+replica)
		require.Len(c.T, c.Client.SlotMap().Nodes(), 5)
	})
}

func TestCommandForAllNodesAsksForTheNodesOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, asked := c.Context(), c.CountRequests(clustertest.Selector{Command: "cluster nodes"})
		require.NoError(c.T, c.Client.ScriptLoad(ctx, "return 1").Err())
		require.NoError(c.T, c.Client.Ready(ctx))
		require.Zero(c.T, asked.Hits())
		require.NoError(c.T, c.Client.DBSize(ctx).Err())
		require.NoError(c.T, c.Client.ClientList(ctx).Err())
		mastersOf(c.T, c.Client)
		require.Equal(c.T, 3, asked.Hits())
	})
}

func TestHungMasterKeepsAChangeOfSettingsFromNoOtherNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.PauseNodes(c.Masters()[0])
		for i := range 10 {
			err := c.Client.ConfigSet(c.Within(2*time.Second), "repl-timeout", fmt.Sprint(100+i)).Err()
			require.ErrorContains(c.T, err, "1 of 3 nodes failed: "+c.Masters()[0])
			require.Contains(c.T, c.MustDo(c.Masters()[1], "config", "get", "repl-timeout"), fmt.Sprint(100+i))
		}
	})
}

func TestQueryOfAllNodesLacksOnlyAReplicaThatIsDown(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, replica := c.Context(), c.Faults.Replicas(c.Masters()[0])[0]
		node := redis.NewClient(&redis.Options{Addr: replica, Dialer: c.Dialer})
		defer node.Close()
		sub := node.Subscribe(ctx, "news")
		defer sub.Close()
		_, err := sub.Receive(ctx)
		require.NoError(c.T, err)

		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: replica, Command: "pubsub"}, Delay: 2 * time.Second})
		require.Equal(c.T, map[string]int64{"news": 1}, c.Client.PubSubNumSub(ctx, "news").Val())

		resume := c.PauseNodes(replica)
		for range 3 { // also once the client knows that the replica is silent
			require.ErrorContains(c.T, c.Client.PubSubNumSub(c.Within(10*time.Second), "news").Err(), "1 of 6 nodes failed: "+replica)
		}
		require.NoError(c.T, c.Client.ConfigGet(c.Context(), "maxmemory").Err(), "the other nodes have the whole reply")

		resume()
		require.NoError(c.T, c.Kill(replica))
		require.Equal(c.T, map[string]int64{"news": 0}, c.Client.PubSubNumSub(c.Context(), "news").Val())
	})
}

func TestKeysFindsAKeyThatMovesBetweenTheReplies(t *testing.T) {
	for _, finishes := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			ctx, slot := c.Context(), c.NewSlot()
			key := harness.KeyIn(slot, "k")
			require.NoError(c.T, c.Client.Set(ctx, key, 1, 0).Err())
			from, _ := c.OpenSlot(slot, 0)
			c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: from, Command: "keys"}, Delay: 200 * time.Millisecond})
			c.Callers.Go(func() {
				time.Sleep(100 * time.Millisecond)
				_, _ = c.MoveKeys(ctx, slot, 1)
				if finishes {
					_ = c.FinishMigration(ctx, slot)
				}
			})
			require.Equal(c.T, []string{key}, c.Client.Keys(ctx, "*").Val())
		})
	}
}
