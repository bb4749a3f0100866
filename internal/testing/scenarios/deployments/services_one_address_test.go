//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// givenAddr is the only address that the program knows. No node announces it.
const givenAddr = "127.0.0.1:1"

// An entrance lets givenAddr lead to a node.
type entrance struct {
	target    atomic.Value // the address of that node
	exclusive bool         // no other address can be reached
	elsewhere atomic.Int64 // dials of other addresses
}

func (e *entrance) connect(t *testing.T, dial harness.DialFunc, target string) *slotmesh.Client {
	e.target.Store(target)
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{
		Addrs: []string{givenAddr},
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == givenAddr {
				return dial(ctx, network, e.target.Load().(string))
			}
			e.elsewhere.Add(1)
			if e.exclusive {
				return nil, syscall.EHOSTUNREACH
			}
			return dial(ctx, network, addr)
		},
	})
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

// A shardingProxy imitates Envoy in front of a cluster. It sends each key to its node, passes CLUSTER SLOTS on unchanged, and
// knows few other commands.
type shardingProxy struct {
	entrance
	shardDown  atomic.Bool // EXISTS for several shards fails
	relayMoved atomic.Bool // the next GET returns the MOVED of a node
}

func (p *shardingProxy) start(c *harness.Cluster) *slotmesh.Client {
	ctx, nodes := c.Context(), c.Connect(c.Direct)
	c.Network.Intercept(func(_ string, args []string) string {
		switch name := strings.ToLower(args[0]); {
		case name == "cluster" && strings.EqualFold(args[1], "slots"), name == "ping":
			return ""
		case name == "exists" && p.shardDown.Load():
			return "-finished with 1 error(s)\r\n"
		case name == "exists":
			return fmt.Sprintf(":%d\r\n", nodes.Exists(ctx, args[1:]...).Val())
		case name == "set":
			return "+" + nodes.Set(ctx, args[1], args[2], 0).Val() + "\r\n"
		case name == "get" && p.relayMoved.Swap(false):
			slot := hashtag.Slot(args[1])
			return fmt.Sprintf("-MOVED %d %s\r\n", slot, nodes.SlotMap().Master(slot))
		case name == "get":
			return "+" + nodes.Get(ctx, args[1]).Val() + "\r\n"
		default:
			return "-ERR unknown command\r\n"
		}
	})
	p.exclusive = true
	return p.connect(c.T, c.Network.Dial, c.Masters()[0])
}

func writeToEachShard(c *harness.Cluster, client *slotmesh.Client) {
	c.T.Helper()
	for i := range 3 {
		require.NoError(c.T, client.Set(c.Context(), harness.KeyOn(i, "k"), i, 0).Err())
		require.Equal(c.T, fmt.Sprint(i), client.Get(c.Context(), harness.KeyOn(i, "k")).Val())
	}
}

func TestUniversalClientStaysBehindAShardingProxy(t *testing.T) {
	for _, downAtFirst := range []bool{false, true} {
		harness.Embedded(t, func(c *harness.Cluster) {
			var proxy shardingProxy
			client := proxy.start(c)
			for _, down := range []bool{downAtFirst, !downAtFirst, downAtFirst} {
				proxy.shardDown.Store(down)
				writeToEachShard(c, client)
				require.NoError(c.T, client.Refresh(c.Context()))
			}
			require.Zero(c.T, proxy.elsewhere.Load())
		})
	}
}

func TestUniversalClientReturnsToAProxyThatHasRelayedMoved(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var proxy shardingProxy
		client := proxy.start(c)
		writeToEachShard(c, client)
		proxy.relayMoved.Store(true)
		require.Equal(c.T, "1", client.Get(c.Context(), harness.KeyOn(1, "k")).Val())
		require.NoError(c.T, client.Refresh(c.Context()))
		require.Equal(c.T, []string{givenAddr}, addrsOf(client))
		writeToEachShard(c, client)
	})
}

func addrsOf(client *slotmesh.Client) (addrs []string) {
	for _, n := range client.SlotMap().Nodes() {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// Redis Software can allow keys of several slots as long as one shard has them all.
func TestAddressThatServesOnlyItsOwnShardIsANodeOfACluster(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slots := c.Client.SlotMap()
		c.Network.Intercept(func(addr string, args []string) string {
			if !strings.EqualFold(args[0], "exists") {
				return ""
			}
			for _, key := range args[1:] {
				if slots.Master(hashtag.Slot(key)) != addr {
					return "-ERR CROSSSLOT Keys in request don't hash to the same slot\r\n"
				}
			}
			return ":0\r\n"
		})
		for _, addr := range c.Masters() {
			client := new(entrance).connect(c.T, c.Network.Dial, addr)
			require.NoError(c.T, client.Ping(c.Context()).Err())
			require.ElementsMatch(c.T, c.Addrs(), addrsOf(client))
		}
	})
}

func TestUniversalClientFindsTheClusterWithoutPermissionForExists(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.MustDo(c.Masters()[0], "acl", "setuser", "default", "-exists", "-cluster|myid")
		client := new(entrance).connect(c.T, c.Dialer, c.Masters()[0])
		require.NoError(c.T, client.MSet(c.Context(), "a", 1, "b", 2).Err())
		require.ElementsMatch(c.T, c.Addrs(), addrsOf(client))
	})
}

// Dragonfly with --cluster_mode=emulated lists itself and its replicas, but has no rules for slots.
func TestEmulatedClusterHasNoSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		for command, reply := range map[string]string{
			"hello":         "%1\r\n+mode\r\n+cluster\r\n",
			"cluster myid":  "+one\r\n",
			"cluster slots": "*1\r\n*4\r\n:0\r\n:16383\r\n*3\r\n+127.0.0.1\r\n:2\r\n+one\r\n*3\r\n+127.0.0.1\r\n:3\r\n+two\r\n",
		} {
			server.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Count: -1, Kind: clustertest.Answer, Reply: reply})
		}
		ctx, client := t.Context(), (&entrance{exclusive: true}).connect(t, server.Dialer, server.Addrs()[0])
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, "a"); p.Incr(ctx, "b"); return nil })
		require.NoError(t, err)
		require.NoError(t, client.Refresh(ctx))
		require.NoError(t, client.Rename(ctx, "a", "b").Err())
	})
}

func TestOnlyShardIsUsedThroughItsTunnel(t *testing.T) {
	for replicas := range 2 {
		harness.Config{Masters: 1, Replicas: replicas}.Run(t, func(c *harness.Cluster) {
			ctx, tunnel := c.Context(), entrance{exclusive: true}
			client := tunnel.connect(c.T, c.Dialer, c.Masters()[0])
			for range 2 {
				require.NoError(c.T, client.MSet(ctx, "a", 1, "b", 2).Err(), "the node enforces slots, so the client splits the command")
				keys, _ := client.Scan(ctx, 0, "", 100).Val()
				require.ElementsMatch(c.T, []string{"a", "b"}, keys)
				require.NoError(c.T, receive(ctx, client.Subscribe(ctx, "news")))
				require.NoError(c.T, client.Refresh(ctx))
			}
			require.Zero(c.T, tunnel.elsewhere.Load())
		})
	}
}

func TestGivenAddressOfTheOnlyShardIsLeftAfterAFailover(t *testing.T) {
	for _, dies := range []bool{false, true} {
		harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			ctx, master, replica := c.Context(), c.Addrs()[0], c.Addrs()[1]
			client := new(entrance).connect(c.T, c.Dialer, master)
			require.NoError(c.T, client.Incr(ctx, "n").Err())
			require.Equal(c.T, givenAddr, client.SlotMap().Master(0))
			if dies {
				require.NoError(c.T, c.Kill(master))
			}
			require.NoError(c.T, c.Promote(ctx, replica))
			synctest.Wait()
			require.NoError(c.T, client.Incr(ctx, "n").Err())
			require.NoError(c.T, client.Refresh(ctx))
			require.Len(c.T, client.SlotMap().Shards(), 1)
			require.Equal(c.T, replica, client.SlotMap().Master(0))
		})
	}
}

func TestTunnelIsUsedAgainWhenItsNodeIsTheMasterAgain(t *testing.T) {
	harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, first, second := c.Context(), c.Addrs()[0], c.Addrs()[1]
		client := (&entrance{exclusive: true}).connect(c.T, c.Dialer, first)
		require.NoError(c.T, client.Incr(ctx, "n").Err())
		require.NoError(c.T, c.Promote(ctx, second))
		require.Error(c.T, client.Incr(c.Within(5*time.Second), "n").Err())
		require.NoError(c.T, c.Promote(ctx, first))
		require.EqualValues(c.T, 2, client.Incr(c.Within(15*time.Second), "n").Val())
	})
}

// FLUSHALL has no key, so no MOVED would lead it to the master.
func TestGivenAddressThatLeadsToAReplicaIsLeft(t *testing.T) {
	for _, fromTheStart := range []bool{false, true} {
		harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			ctx, master, replica := c.Context(), c.Addrs()[0], c.Addrs()[1]
			var name entrance
			client := name.connect(c.T, c.Dialer, master)
			if !fromTheStart {
				require.NoError(c.T, client.Refresh(ctx))
			}
			name.target.Store(replica)
			require.NoError(c.T, client.Ping(ctx).Err())
			time.Sleep(time.Second)
			require.Equal(c.T, master, client.SlotMap().Master(0))
			require.NoError(c.T, client.FlushAll(ctx).Err())
		})
	}
}

// A service lists one node. A maintenance replaces it with a node that has another ID and port, and knows nothing of the old one.
func TestOnlyNodeOfAServiceMayBeReplaced(t *testing.T) {
	for _, newClusterAfter := range []time.Duration{0, -1} {
		harness.Embedded(t, func(c *harness.Cluster) {
			endpoint, old, next := c.Masters()[0], c.Masters()[1], c.Masters()[2]
			var current atomic.Value
			current.Store(old)
			c.Network.Intercept(func(addr string, args []string) string {
				now := current.Load().(string)
				host, port, _ := net.SplitHostPort(now)
				switch command := strings.ToLower(strings.Join(args, " ")); {
				case command == "cluster slots":
					return fmt.Sprintf("*1\r\n*3\r\n:0\r\n:16383\r\n*3\r\n+%s\r\n:%s\r\n+id%[2]s\r\n", host, port)
				case strings.HasPrefix(command, "cluster"):
					return "-ERR command is not allowed\r\n"
				case command != "incr n":
					return ""
				case addr != now:
					return fmt.Sprintf("-MOVED %d %s\r\n", hashtag.Slot("n"), now)
				default:
					return ":1\r\n"
				}
			})
			var switches atomic.Int64
			client := c.Connect(func(o *slotmesh.Options) {
				o.Addrs, o.NewClusterAfter = []string{endpoint}, newClusterAfter
				o.Trace = &slotmesh.Trace{NewCluster: func(slotmesh.NewCluster) { switches.Add(1) }}
			})
			require.NoError(c.T, client.Incr(c.Context(), "n").Err())
			current.Store(next)
			err := client.Incr(c.Context(), "n").Err()
			if newClusterAfter < 0 {
				require.ErrorIs(c.T, err, slotmesh.ErrForeignNode)
				return
			}
			require.NoError(c.T, err)
			require.Zero(c.T, client.Stats().Retries)
			require.NoError(c.T, client.Refresh(c.Context()))
			require.Equal(c.T, []string{next}, addrsOf(client))
			require.EqualValues(c.T, 1, switches.Load())
		})
	}
}

// A service of Kubernetes leads each connection to another node of the shard.
func TestNameThatLeadsToAllNodesOfAShardIsLeft(t *testing.T) {
	harness.Config{Masters: 1, Replicas: 2}.Embedded(t, func(c *harness.Cluster) {
		var dials atomic.Int64
		client := slotmesh.NewUniversalClient(&redis.UniversalOptions{
			Addrs: []string{givenAddr},
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == givenAddr {
					addr = c.Addrs()[(dials.Add(1)-1)%3] // the master comes first
				}
				return c.Dialer(ctx, network, addr)
			},
		})
		defer client.Close()
		for range 2 {
			require.NoError(c.T, client.ForEachMaster(c.Context(), func(ctx context.Context, master *redis.Client) error { return master.FlushDB(ctx).Err() }))
			require.Equal(c.T, c.Masters()[0], client.SlotMap().Master(0))
			require.NoError(c.T, client.Refresh(c.Context()))
		}
	})
}
