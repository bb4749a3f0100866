//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

func clusterBridge(t testing.TB, client *slotmesh.Client, change ...func(*redis.ClusterOptions)) *redis.ClusterClient {
	o := client.RedisClusterOptions()
	for _, f := range change {
		f(o)
	}
	rdb := redis.NewClusterClient(o)
	t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// withOwnRetries turns on what a library may turn on.
func withOwnRetries(o *redis.ClusterOptions) { o.MaxRedirects, o.MaxRetries = 3, 3 }

// waysToSend leave the result of each command in that command. All commands have one key.
var waysToSend = map[string]func(ctx context.Context, rdb *redis.ClusterClient, cmds ...redis.Cmder){
	"command": func(ctx context.Context, rdb *redis.ClusterClient, cmds ...redis.Cmder) {
		for _, cmd := range cmds {
			_ = rdb.Process(ctx, cmd)
		}
	},
	"pipeline": func(ctx context.Context, rdb *redis.ClusterClient, cmds ...redis.Cmder) {
		_, _ = rdb.Pipelined(ctx, func(p redis.Pipeliner) error { return p.BatchProcess(ctx, cmds...) })
	},
	"transaction": func(ctx context.Context, rdb *redis.ClusterClient, cmds ...redis.Cmder) {
		_, _ = rdb.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.BatchProcess(ctx, cmds...) })
	},
	"watch": func(ctx context.Context, rdb *redis.ClusterClient, cmds ...redis.Cmder) {
		err := rdb.Watch(ctx, func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.BatchProcess(ctx, cmds...) })
			return err
		}, cmds[0].Args()[1].(string))
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
	},
}

// Each way of sending loses a reply after each change of the cluster, with and without the retries of go-redis.
func TestClusterBridgeAppliesEachWriteOnceAndInOrder(t *testing.T) {
	harness.Config{Replicas: 1, Tap: true}.Run(t, func(c *harness.Cluster) {
		c.Discard()
		t, ctx, slot := c.T, c.Within(3*harness.Timeout), harness.SlotOn(0)
		going, stop := context.WithCancel(ctx)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		ledgers := make(map[string]*workload.Ledger)
		for i, rdb := range []*redis.ClusterClient{clusterBridge(t, c.Client), clusterBridge(t, c.Client, withOwnRetries)} {
			for way, send := range waysToSend {
				writer, l := fmt.Sprint(way, i), new(workload.Ledger)
				ledgers[writer] = l
				writers.Go(func() {
					for ; going.Err() == nil; time.Sleep(20 * time.Millisecond) {
						push := func() (redis.Cmder, func(error)) {
							id, end := l.Begin(writer)
							return redis.NewCmd(ctx, "rpush", harness.KeyIn(slot, writer), id), end
						}
						first, endFirst := push()
						second, endSecond := push()
						send(ctx, rdb, first, second)
						endFirst(first.Err())
						endSecond(second.Err())
					}
				})
			}
		}
		loseReplies := func() {
			for writer, l := range ledgers {
				// A cut can miss: it may hit a connection on which nothing is sent.
				for unknown := l.Count(slotmesh.Unknown); l.Count(slotmesh.Unknown) == unknown; {
					c.Network.CutBeforeReply(writer + "#")
					enough := l.Count(slotmesh.Done) + 4
					c.Eventually(writer+" goes on", func() bool { return l.Count(slotmesh.Done) >= enough })
				}
			}
		}

		loseReplies()
		require.NoError(t, c.Promote(ctx, c.Addrs()[3]))
		require.NoError(t, c.WaitReady())
		loseReplies()
		require.NoError(t, c.BeginMigration(ctx, slot, c.Masters()[2]))
		_, err := c.MoveKeys(ctx, slot, len(ledgers)-1)
		require.NoError(t, err)
		c.Eventually("writes meet the open slot", func() bool { return c.Client.Stats().Asked >= 50 })
		require.NoError(t, c.FinishMigration(ctx, slot))
		loseReplies()
		if c.Faults != nil { // a real master that dies may take acknowledged writes with it
			_, err := c.Faults.ReplaceMaster(ctx, c.Masters()[2])
			require.NoError(t, err)
			loseReplies()
		}
		stop()
		writers.Wait()

		for writer, l := range ledgers {
			stored, err := c.Client.LRange(ctx, harness.KeyIn(slot, writer), 0, -1).Result()
			require.NoError(t, err)
			require.NoError(t, l.Check(stored))
		}
	})
}

func TestClusterBridgeRepeatsNoWriteAfterItsOwnTimeout(t *testing.T) {
	for way, last := range map[string]string{"command": "incr", "pipeline": "incr", "transaction": "exec", "watch": "exec"} {
		t.Run(way, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, rdb := c.Context(), clusterBridge(c.T, c.Client, withOwnRetries, func(o *redis.ClusterOptions) { o.ReadTimeout = time.Second })
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: last}, Kind: clustertest.DropReply})
				incr := redis.NewCmd(ctx, "incr", "n")
				waysToSend[way](ctx, rdb, incr)
				require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(incr.Err()), "%v", incr)
				require.Equal(c.T, "1", c.Value("n"))
			})
		})
	}
}

func TestClusterBridgeFollowsNoRedirectOfAScript(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const script = `redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])`
		ctx, rdb := c.Context(), clusterBridge(c.T, c.Client, withOwnRetries)
		for _, way := range []string{"command", "pipeline", "transaction"} {
			for _, reply := range []string{"MOVED 1 " + c.Addrs()[0], "ASK 1 " + c.Addrs()[0], "TRYAGAIN later"} {
				eval := redis.NewCmd(ctx, "eval", script, 1, way+reply, reply)
				waysToSend[way](ctx, rdb, eval)
				require.ErrorContains(c.T, eval.Err(), reply)
				require.Equal(c.T, "1", c.Value(way+reply), "%s, %s", way, reply)
			}
		}
	})
}

func TestClusterBridgeKeepsTheOrderOfAnAutoPipeliner(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		ctx, first, last := c.Context(), harness.KeyOn(0, "k"), harness.KeyOn(2, "k")
		async, err := clusterBridge(c.T, c.Client).AsyncAutoPipeline()
		require.NoError(c.T, err)
		for i := range 50 {
			async.MSet(ctx, first, i, last, i)
			require.Equal(c.T, fmt.Sprint(i), async.Get(ctx, last).Val())
		}
	})
}

func TestClusterBridgeHasOneMasterWithAllKeys(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), clusterBridge(c.T, c.Client)
		keys := []string{harness.KeyOn(0, "bridged"), harness.KeyOn(1, "bridged"), harness.KeyOn(2, "bridged")}
		require.NoError(t, rdb.MSet(ctx, keys[0], "a", keys[1], "b", keys[2], "c").Err())
		require.Equal(t, []any{"a", "b", "c"}, rdb.MGet(ctx, keys...).Val())

		var masters []*redis.Client
		require.NoError(t, rdb.ForEachMaster(ctx, func(_ context.Context, master *redis.Client) error {
			masters = append(masters, master)
			return nil
		}))
		master, err := rdb.MasterForKey(ctx, keys[1])
		require.NoError(t, err)
		require.True(t, slices.Equal([]*redis.Client{master}, masters))
		for _, scanner := range []redis.Cmdable{rdb, master} {
			scan := scanner.Scan(ctx, 0, "*bridged", 1).Iterator()
			require.ElementsMatch(t, keys, slices.Collect(scan.Vals(ctx)))
			require.NoError(t, scan.Err())
		}
		hash := master.ScriptLoad(ctx, "return 'bridged'").Val()
		require.NoError(t, rdb.FlushDB(ctx).Err())
		for _, addr := range c.Masters() {
			require.Equal(t, []any{int64(1)}, c.MustDo(addr, "script", "exists", hash))
			require.EqualValues(t, 0, c.MustDo(addr, "dbsize"))
		}

		//lint:ignore SA1019 applications still call it
		slots, err := rdb.ClusterSlots(ctx).Result()
		require.NoError(t, err)
		require.Contains(t, c.Addrs(), slots[0].Nodes[0].Addr)
		require.EqualValues(t, 1, rdb.PoolStats().TotalConns)
	})
}

func TestClusterBridgeHasTheShardedChannelsOfAllShards(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		harness.Embedded(t, func(c *harness.Cluster) {
			t, ctx := c.T, c.Context()
			rdb := clusterBridge(t, c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol }))
			sub := rdb.SSubscribe(ctx)
			defer sub.Close()
			require.NoError(t, sub.Ping(ctx)) // connects before rdb has a slot map
			channels := []string{harness.KeyOn(0, "news"), harness.KeyOn(1, "news")}
			require.NoError(t, sub.SSubscribe(ctx, channels...))
			requireMessages := func() {
				for _, channel := range channels {
					c.Eventually("the channel has its subscriber", func() bool { return rdb.SPublish(ctx, channel, "hello").Val() == 1 })
					message, err := sub.ReceiveMessage(ctx)
					require.NoError(t, err)
					require.Equal(t, channel, message.Channel)
				}
			}
			requireMessages()
			c.MoveSlot(harness.SlotOn(0), c.Masters()[2])
			requireMessages()
		})
	}
}

func TestClusterBridgeReadsReplicasExceptThroughItsMaster(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyOn(0, "k")
		rdb := clusterBridge(t, c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica }))
		require.True(t, rdb.Options().ReadOnly)
		require.NoError(t, rdb.Set(ctx, key, "new", 0).Err())
		lagging := clustertest.Selector{Addr: c.Addrs()[3], Command: "get"}
		c.Faults.Fault(clustertest.Fault{Match: lagging, Kind: clustertest.Answer, Reply: "$3\r\nold\r\n", Count: -1})
		read := func(from redis.Cmdable) string {
			p := from.Pipeline()
			first, second := p.Get(ctx, key), p.Get(ctx, key)
			_, _ = p.Exec(ctx)
			return fmt.Sprint([]string{from.Get(ctx, key).Val(), first.Val(), second.Val()})
		}
		require.Equal(t, "[old old old]", read(rdb))
		async, err := rdb.AsyncAutoPipeline()
		require.NoError(t, err)
		first, second := async.Get(ctx, key), async.Get(ctx, key)
		require.Equal(t, "oldold", first.Val()+second.Val())

		master, err := rdb.MasterForKey(ctx, key)
		require.NoError(t, err)
		require.Equal(t, "[new new new]", read(master))
		var visits []string
		require.NoError(t, rdb.ForEachShard(ctx, func(_ context.Context, node *redis.Client) error {
			visits = append(visits, read(node))
			return nil
		}))
		require.Equal(t, []string{"[new new new]"}, visits, "a second node would count keys and hear events twice")
	})
}

func TestDialerOfTheClusterBridgeReachesTheNodeAtItsAddress(t *testing.T) {
	harness.Config{Password: "secret"}.Run(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), clusterBridge(c.T, c.Client)
		keys := []string{harness.KeyOn(0, "k"), harness.KeyOn(1, "k")}
		for _, protocol := range []int{2, 3} {
			require.NoError(t, rdb.MSet(ctx, keys[0], "a", keys[1], "b").Err())
			node := redis.NewClient(&redis.Options{Addr: c.Masters()[0], Dialer: rdb.Options().Dialer, Protocol: protocol})
			defer node.Close()
			require.Equal(t, c.MustDo(c.Masters()[0], "cluster", "myid"), node.ClusterMyID(ctx).Val())
			require.NoError(t, node.FlushDB(ctx).Err())
			require.Equal(t, []any{nil, "b"}, rdb.MGet(ctx, keys...).Val())
		}
		_, err := rdb.Options().Dialer(ctx, "tcp", "127.0.0.1:0")
		require.ErrorIs(t, err, slotmesh.ErrUnsupported)

		closed := c.Connect()
		require.NoError(t, closed.Close())
		_, err = closed.RedisClusterOptions().Dialer(ctx, "tcp", c.Masters()[0])
		require.ErrorIs(t, err, slotmesh.ErrClosed)
	})
}

func TestClusterBridgeDoesNotAdviseItsOwnLoop(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		rdb := clusterBridge(c.T, c.Client)
		for _, args := range [][]any{{"client", "info"}, {"cluster", "myid"}, {"role"}, {"swapdb", 0, 1}} {
			err := rdb.ForEachMaster(c.Context(), func(ctx context.Context, node *redis.Client) error { return node.Do(ctx, args...).Err() })
			require.ErrorContains(c.T, err, "use a node client of the *slotmesh.Client", args)
			require.NotContains(c.T, err.Error(), "ForEachMaster")
		}
	})
}
