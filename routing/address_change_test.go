package routing

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// In this test, a node replies with a MOVED to its own address. Such a reply can mean that the host name in the
// address now points to another machine. The router must therefore open a new connection, which resolves the name
// again. Commands that were already sent finish on the old connection.
func TestMovedToItsOwnAddressReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 2)
		var target atomic.Pointer[scriptedNode] // the node that a dial to node 0's address really reaches
		target.Store(cluster.nodes[0])
		opts := withNodeOptions(cluster.options(), func(o *redis.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == cluster.nodes[0].addr {
					addr = target.Load().addr
				}
				return cluster.dial(ctx, network, addr)
			}
		})
		r := newRouter(t, opts)
		require.NoError(t, r.Process(t.Context(), get(cluster.key(0))))

		cluster.nodes[0].replyAlways(movedTo(cluster.slot(0), cluster.nodes[0]))
		target.Store(cluster.nodes[1])
		cmd := get(cluster.key(0))
		require.NoError(t, r.Process(t.Context(), cmd))
		require.Equal(t, "value of "+cluster.key(0), cmd.Val())
		require.Len(t, cluster.nodes[1].requests(), 1, "the machine behind the address")
		require.EqualValues(t, 1, r.Stats().Moved)
		r.Close()
		cluster.stop()
	})
}

func TestRepeatedMovedToItsOwnAddressCausesFewDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 1)
		r := cluster.router(t)
		cluster.nodes[0].replyAlways(movedTo(cluster.slot(0), cluster.nodes[0]))
		start := time.Now()
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() {
				err := r.Process(t.Context(), incr(cluster.key(0)))
				require.ErrorIs(t, err, ErrTooManyRedirects)
				requireOutcome(t, NotExecuted, err)
			})
		}
		callers.Wait()
		require.Less(t, time.Since(start), time.Second)
		require.LessOrEqual(t, cluster.nodes[0].acceptedConnections(), 5, "with the connection that loads the slot map")
		r.Close()
		cluster.stop()
	})
}

func TestClusterWithNewAddressesIsFoundThroughItsSeeds(t *testing.T) {
	for _, how := range []string{"refuses connections", "is silent"} {
		t.Run("each old node "+how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newInMemoryCluster(t, 6)
				before, after := cluster.nodes[:3], cluster.nodes[3:]
				for i, n := range after {
					n.id = before[i].id // the same nodes, at new addresses
				}
				moved := atomic.Bool{}
				cluster.handleSlotMapQueries(func(*scriptedNode) string {
					if moved.Load() {
						return clusterSlotsReply(after)
					}
					return clusterSlotsReply(before)
				})
				opts := withReadTimeout(withNodeOptions(cluster.options(), func(o *redis.Options) {
					o.DialTimeout = time.Second
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						switch {
						case addr != "seed.example:7000":
							return cluster.dial(ctx, network, addr)
						case moved.Load():
							return cluster.dial(ctx, network, after[0].addr)
						default:
							return cluster.dial(ctx, network, before[0].addr)
						}
					}
				}), 500*time.Millisecond)
				opts.Seeds = []string{"seed.example:7000"}
				opts.Policy = defaultClientPolicy
				r := newRouter(t, opts)
				for i := range 3 {
					require.NoError(t, r.Process(t.Context(), get(cluster.key(2*i))))
				}
				moved.Store(true)
				for _, n := range before {
					n.fail(how)
				}
				for i := range 3 {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					require.NoError(t, r.Process(ctx, get(cluster.key(2*i))), "range %d", 2*i)
					cancel()
				}
				for _, n := range after {
					require.NotEmpty(t, n.requests())
				}
				r.Close()
				cluster.stop()
			})
		})
	}
}
