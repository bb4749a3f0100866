//go:build integration

package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// key is in slot 0, so the first master serves it in every cluster.
var key = harness.KeyIn(0, "key")

// reuseAddress kills the first master of the cluster `ours`, and gives its address to the first master of `theirs`.
func (n *network) reuseAddress(ours, theirs *clustertest.Cluster) {
	require.NoError(n.t, ours.Kill(ours.Masters()[0]))
	time.Sleep(2 * time.Second) // simulate the startup time of the node that takes over the address
	n.give(ours.Masters()[0], host{theirs, theirs.Masters()[0]})
}

func TestNodeOfAnotherClusterGetsNoCommand(t *testing.T) {
	for name, refused := range map[string][]string{
		"by node ID":  nil,
		"by slot map": {"cluster myid", "cluster nodes"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				ours, theirs := n.start(clustertest.Config{Port: 7000, Replicas: 1}), n.start(clustertest.Config{Port: 8000})
				refuse(ours, "NOPERM not for you", refused...)
				refuse(theirs, "NOPERM not for you", refused...)
				client := n.connect(slotmesh.Options{
					Addrs:     ours.Masters(),
					OnConnect: func(ctx context.Context, conn *redis.Conn) error { return conn.Echo(ctx, "hi").Err() },
				})
				require.NoError(t, client.Set(t.Context(), key, "1", 0).Err())
				sub := client.SSubscribe(t.Context(), key)
				defer sub.Close()
				n.reuseAddress(ours, theirs)

				err := client.Incr(within(t, 30*time.Second), key).Err()
				require.ErrorIs(t, err, slotmesh.ErrForeignNode)
				require.True(t, slotmesh.SafeToRetry(err), "%v", err)
				require.ErrorIs(t, client.BLPop(within(t, time.Second), 0, key).Err(), slotmesh.ErrForeignNode)
				require.ErrorIs(t, client.ScriptFlush(within(t, time.Second)).Err(), slotmesh.ErrForeignNode)
				require.ErrorIs(t, client.Watch(within(t, time.Second), func(*redis.Tx) error { return nil }, key), slotmesh.ErrForeignNode)
				require.ErrorIs(t, client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
					return node.ScriptFlush(ctx).Err()
				}), slotmesh.ErrForeignNode)

				require.NoError(t, ours.Promote(t.Context(), ours.Addrs()[3]))
				require.EqualValues(t, 2, client.Incr(within(t, time.Second), key).Val())
				requireOnlyHandshakes(t, theirs)
				foreign, newClusters := n.events()
				require.Len(t, foreign, 1)
				require.Equal(t, ours.Masters()[0], foreign[0].Addr)
				require.Empty(t, newClusters)
			})
		})
	}
}

func TestNodeThatCannotAnswerYetIsCheckedAfterwards(t *testing.T) {
	for _, reply := range []string{
		"-LOADING Redis is loading the dataset in memory\r\n",
		"-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t)
			ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000})
			client := n.connect(slotmesh.Options{Addrs: ours.Masters()})
			theirs.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "cluster"}, Count: 10, Kind: clustertest.Answer, Reply: reply})
			n.reuseAddress(ours, theirs)
			require.ErrorIs(t, client.Incr(within(t, 5*time.Second), key).Err(), slotmesh.ErrForeignNode)
			requireOnlyHandshakes(t, theirs)
		})
	}
}

func TestScriptKillReachesABusyNodeOverANewConnection(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		busy := c.Masters()[0]
		c.MustDo(busy, "config", "set", "lua-time-limit", 10)
		client := c.Connect(func(o *slotmesh.Options) { o.Addrs = c.Masters()[1:] })
		ended := make(chan error, 1)
		c.Callers.Go(func() {
			_, err := c.Do(c.Context(), busy, "eval", "while true do end", 0)
			ended <- err
		})
		c.Eventually("the node is busy", func() bool {
			_, err := c.Do(c.Context(), busy, "ping")
			return redis.HasErrorPrefix(err, "BUSY")
		})
		require.NoError(c.T, client.ScriptKill(c.Context()).Err())
		require.ErrorContains(c.T, <-ended, "killed")
	})
}

// A new connection must be checked for cluster membership, even if an open connection to the same address has passed
// the check. The two connections can lead to different servers, for example after a DNS name or a load balancer has
// switched to another server.
func TestOldConnectionDoesNotVouchForANewOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours, theirs := n.start(clustertest.Config{Port: 7000, Masters: 1}), n.start(clustertest.Config{Port: 8000})
		client := n.connect(slotmesh.Options{Addrs: ours.Masters()})
		n.give(ours.Masters()[0], host{theirs, theirs.Masters()[0]})
		require.ErrorIs(t, client.Incr(within(t, 5*time.Second), key).Err(), slotmesh.ErrForeignNode)
		requireOnlyHandshakes(t, theirs)
	})
}

func TestForeignNodeWithAnotherPasswordIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours := n.start(clustertest.Config{Port: 7000, Replicas: 1, Password: "ours"})
		client := n.connect(slotmesh.Options{Addrs: ours.Masters(), Password: "ours", RefreshInterval: -1})
		n.reuseAddress(ours, n.start(clustertest.Config{Port: 8000, Password: "theirs"}))
		require.NoError(t, ours.Promote(t.Context(), ours.Addrs()[3]))
		// Two results are correct:
		//   - The call reaches the node of the other cluster and fails with WRONGPASS. The client then refreshes its
		//     slot map.
		//   - A refresh finishes before the call is sent. The call then goes to the new master and succeeds.
		if err := client.Incr(t.Context(), key).Err(); err != nil {
			require.ErrorContains(t, err, "WRONGPASS")
		}
		time.Sleep(time.Second) // does not really wait: the test runs in virtual time
		require.NoError(t, client.Incr(t.Context(), key).Err())
	})
}

func TestSkipClusterCheckUsesAnyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		ours, theirs := n.start(clustertest.Config{Port: 7000}), n.start(clustertest.Config{Port: 8000})
		asked := ours.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "cluster myid"}, Count: -1})
		client := n.connect(slotmesh.Options{Addrs: ours.Masters(), SkipClusterCheck: true})
		n.reuseAddress(ours, theirs)
		require.NoError(t, client.Incr(t.Context(), key).Err())
		require.Zero(t, asked.Hits())
	})
}

func TestRealServerAtAReusedAddressGetsNoWrite(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		for _, cfg := range []realcluster.Config{{Masters: 1}, {Standalone: true}} {
			theirs := realcluster.Start(c.T, cfg)
			var reused atomic.Bool
			client := c.Connect(func(o *slotmesh.Options) {
				o.Addrs, o.Retry.MaxRetries, o.Breaker.SuspectAfter = c.Masters()[1:], 1, -1
				o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if reused.Load() && addr == c.Masters()[0] {
						addr = theirs.Addrs()[0]
					}
					return c.Dialer(ctx, network, addr)
				}
			})
			reused.Store(true)
			require.ErrorIs(c.T, client.Incr(c.Context(), key).Err(), slotmesh.ErrForeignNode)
			reused.Store(false)
			c.Eventually("the own node is used again", func() bool { return client.Incr(c.Context(), key).Err() == nil })
			size, err := theirs.Do(c.Context(), theirs.Addrs()[0], "dbsize")
			require.NoError(c.T, err)
			require.Zero(c.T, size)
		}
	})
}
