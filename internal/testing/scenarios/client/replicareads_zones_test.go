//go:build integration

package client_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// requireEven checks that there are n reads in total, spread about evenly over the nodes.
func requireEven(t *testing.T, counts []int, n int) {
	t.Helper()
	sum := 0
	for _, got := range counts {
		sum += got
		require.InDelta(t, n/len(counts), got, 0.4*float64(n/len(counts)), "%v", counts)
	}
	require.Equal(t, n, sum)
}

// Reads are spread evenly over the replicas that are up. This holds for a single caller, for many concurrent callers,
// and for pipelines.
func TestReadsAreSpreadEvenlyOverReplicas(t *testing.T) {
	for replicas := 2; replicas <= 3; replicas++ {
		t.Run(fmt.Sprintf("%d replicas", replicas), func(t *testing.T) {
			embedded(t, harness.Config{Masters: 1, Replicas: replicas}, func(c *cluster) {
				c.reads(c.T.Context(), 0, 600)
				requireEven(c.T, c.requestsOf(c.replicas(0), "get"), 600)

				c.forget()
				require.NoError(c.T, c.Kill(c.replicas(0)[0]))
				c.reads(c.T.Context(), 0, 10) // during these reads, the client notices that the replica is down
				c.forget()
				left := c.replicas(0)[1:]
				c.reads(c.T.Context(), 0, 600)
				requireEven(c.T, c.requestsOf(left, "get"), 600)
			}, readingFrom(routing.PreferReplica))

			embedded(t, harness.Config{Masters: 1, Replicas: replicas}, func(c *cluster) {
				var callers sync.WaitGroup
				for range 600 {
					callers.Go(func() { c.reads(c.T.Context(), 0, 1) })
				}
				callers.Wait()
				requireEven(c.T, c.requestsOf(c.replicas(0), "get"), 600)
				c.forget()
				for range 300 {
					_, err := c.Client.MGet(c.T.Context(), harness.KeyOn(0, "0"), "a", "b").Result()
					require.NoError(c.T, err)
				}
				total := 0
				for _, n := range c.requestsOf(c.replicas(0), "mget") {
					total += n
				}
				requireEven(c.T, c.requestsOf(c.replicas(0), "mget"), total)
			}, readingFrom(routing.ReadReplica))
		})
	}
}

// zoned returns a client option that sets Options.Zone and Options.ReadFrom.
func zoned(zone string, from routing.ReadFrom) func(*slotmesh.Options) {
	return func(o *slotmesh.Options) { o.Zone, o.ReadFrom = zone, from }
}

// Two of the three replicas are in the zone of the client. If both are down, reads go to the third replica.
// If that is down too, reads go to the master.
func TestReplicasInTheZoneArePreferred(t *testing.T) {
	cfg := harness.Config{Masters: 1, Replicas: 3, Zones: []string{"b", "a", "b", "b"}}
	embedded(t, cfg, func(c *cluster) {
		time.Sleep(time.Second) // give the client time to load the zones of the nodes
		ctx := c.T.Context()
		far, near := c.replicas(0)[0], c.replicas(0)[1:]
		c.forget()
		c.reads(ctx, 0, 400)
		requireEven(c.T, c.requestsOf(near, "get"), 400)
		for i, addr := range near {
			require.NoError(c.T, c.Kill(addr))
			c.reads(ctx, 0, 20)
			c.forget()
			c.reads(ctx, 0, 50)
			want := []int{50, 0}
			if i == 0 {
				want = []int{0, 50}
			}
			require.Equal(c.T, want, c.requestsOf([]string{far, near[1]}, "get"))
		}
		require.NoError(c.T, c.Kill(far))
		c.reads(ctx, 0, 20)
		c.forget()
		c.reads(ctx, 0, 50)
		c.requireOnly(byMasters, "get")
		require.NoError(c.T, c.Restart(ctx, near[0]))
		c.reads(ctx, 0, 1)
		time.Sleep(time.Second)
		c.forget()
		c.reads(ctx, 0, 50)
		require.Equal(c.T, []int{50, 0}, c.requestsOf(near, "get"), "one is back")
	}, zoned("b", routing.PreferReplica))
}

// The client asks each node for its zone with HELLO.
func TestZonesAreLearnedDespiteErrors(t *testing.T) {
	cfg := harness.Config{Masters: 1, Replicas: 3, Zones: []string{"a", "a", "b", "a"}}
	answer := func(c *cluster, command, addr, reply string, n int) {
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: command, Addr: addr}, Count: n, Kind: clustertest.Answer, Reply: reply,
		})
	}
	obstacles := map[string]struct {
		put   func(c *cluster)
		slow  bool // the client needs some time to get the zones
		never bool
	}{
		"a replica loads": {slow: true, put: func(c *cluster) {
			answer(c, "hello", c.replicas(0)[1], "-LOADING x\r\n", 2)
		}},
		"a replica is paused": {slow: true, put: func(c *cluster) {
			require.NoError(c.T, c.Pause(c.replicas(0)[1]))
			time.AfterFunc(3*time.Second, func() { _ = c.Resume(c.replicas(0)[1]) })
		}},
		"another one is paused": {put: func(c *cluster) {
			require.NoError(c.T, c.Pause(c.replicas(0)[0]))
			time.AfterFunc(10*time.Second, func() { _ = c.Resume(c.replicas(0)[0]) })
		}},
		"no node says its zone": {never: true, put: func(c *cluster) {
			answer(c, "hello", "", "-ERR no\r\n", -1)
			answer(c, "info", "", "-ERR no\r\n", -1)
		}},
	}
	for name, o := range obstacles {
		t.Run(name, func(t *testing.T) {
			embedded(t, cfg, func(c *cluster) {
				o.put(c)
				c.Client = c.connect(zoned("b", routing.PreferReplica), func(o *slotmesh.Options) { o.Protocol = 2 })
				wait := 500 * time.Millisecond
				if o.slow {
					wait = 15 * time.Second
				}
				time.Sleep(wait)
				c.reads(c.T.Context(), 0, 20)
				time.Sleep(time.Second)
				c.forget()
				c.reads(c.T.Context(), 0, 150)
				asked := c.requestsOf(c.replicas(0), "get")
				if o.never {
					requireEven(c.T, asked, 150)
				} else {
					require.Equal(c.T, []int{0, 150, 0}, asked)
				}
			})
		})
	}
}

// Redis servers, unlike Valkey, do not report zones. A client with a Zone must still read from the replicas.
func TestReadsAreSpreadOverReplicasWithoutZones(t *testing.T) {
	real(t, func(c *cluster) {
		for i := range c.Masters() {
			c.reads(c.T.Context(), i, 20)
		}
		c.requireOnly(byReplicas, "get")
	}, zoned("a", routing.PreferReplica))
}
