//go:build integration

package client_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// warmUpReads is how many reads the client needs to measure the latency of every node.
const warmUpReads = 1000

// setLatencies sets the latencies of the only master and of its replicas, in this order.
func (c *cluster) setLatencies(latencies ...time.Duration) {
	c.T.Helper()
	for i, addr := range c.Addrs() {
		require.NoError(c.T, c.Faults.Latency(addr, latencies[i]))
	}
}

// readFor sends one read after another until d has passed.
func (c *cluster) readFor(d time.Duration) {
	c.T.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		c.reads(c.T.Context(), 0, 1)
	}
}

// lastReads returns how many of the last n reads each node has received.
func (c *cluster) lastReads(n int) []int {
	type read struct {
		at   time.Time
		node int
	}
	var all []read
	for i, addr := range c.Addrs() {
		commands, err := c.Faults.Commands(addr)
		require.NoError(c.T, err)
		for _, c := range commands {
			if c.Args[0] == "get" {
				all = append(all, read{c.At, i})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b read) int { return b.at.Compare(a.at) })
	counts := make([]int, len(c.Addrs()))
	for _, r := range all[:n] {
		counts[r.node]++
	}
	return counts
}

// nearest runs a test on a shard with two replicas. The client reads from the nearest node.
func nearest(t *testing.T, test func(c *cluster)) {
	t.Helper()
	embedded(t, harness.Config{Masters: 1, Replicas: 2}, test, readingFrom(routing.ReadNearest))
}

func TestMostReadsGoToTheNearestNode(t *testing.T) {
	near, middle, far := time.Millisecond, 3*time.Millisecond, 10*time.Millisecond
	for i, latencies := range [][]time.Duration{{near, middle, far}, {middle, near, far}, {far, middle, near}} {
		nearest(t, func(c *cluster) {
			c.setLatencies(latencies...)
			c.reads(c.T.Context(), 0, warmUpReads)
			asked := c.lastReads(300)
			c.T.Logf("%v: %v of 300 reads", latencies, asked)
			require.GreaterOrEqual(c.T, asked[i], 290)
		})
	}
}

func TestPipelinesFindTheNearestNode(t *testing.T) {
	nearest(t, func(c *cluster) {
		c.setLatencies(3*time.Millisecond, 10*time.Millisecond, time.Millisecond)
		for range warmUpReads {
			_, err := c.Client.Pipelined(c.T.Context(), func(p redis.Pipeliner) error {
				p.Get(c.T.Context(), harness.KeyOn(0, "0"))
				p.Get(c.T.Context(), harness.KeyOn(0, "1"))
				return nil
			})
			require.NoError(c.T, err)
		}
		asked := c.lastReads(300)
		c.T.Logf("%v of 300 reads", asked)
		require.GreaterOrEqual(c.T, asked[2], 290)
	})
}

func TestHeavy_NodesOfSimilarLatencyDoNotTakeTurns(t *testing.T) {
	nearest(t, func(c *cluster) {
		c.setLatencies(time.Millisecond, time.Millisecond, time.Millisecond)
		c.reads(c.T.Context(), 0, warmUpReads)
		before := c.lastReads(300)
		for i := range 6 {
			a, b := time.Millisecond, 1200*time.Microsecond
			if i%2 == 0 {
				a, b = b, a
			}
			c.setLatencies(a, b, a)
			c.readFor(2500 * time.Millisecond)
			asked := c.lastReads(300)
			c.T.Logf("%v of 300 reads", asked)
			require.GreaterOrEqual(c.T, asked[slices.Index(before, slices.Max(before))], 290)
		}
	})
}

// The client needs many reads to notice that another node has become the nearest. Only 1 in 64 reads goes to an
// arbitrary node instead of the nearest one, and the latency is measured for only 1 in 16 reads.
func TestNewNearestNodeIsFound(t *testing.T) {
	tests := map[string]struct {
		before, after []time.Duration
		want          int
		within        time.Duration
	}{
		"the nearest becomes slow":    {ms(3, 1, 6), ms(3, 60, 6), 0, 10 * time.Second},
		"another one becomes nearest": {ms(3, 2, 6), ms(3, 2, 0), 2, 10 * time.Second},
	}
	for name, p := range tests {
		t.Run(name, func(t *testing.T) {
			nearest(t, func(c *cluster) {
				c.setLatencies(p.before...)
				c.reads(c.T.Context(), 0, warmUpReads)
				c.setLatencies(p.after...)
				begun, reads := time.Now(), 0
				for c.lastReads(10)[p.want] < 9 {
					c.reads(c.T.Context(), 0, 20)
					reads += 20
					require.LessOrEqual(c.T, time.Since(begun), p.within)
				}
				c.T.Logf("after %v, %d reads", time.Since(begun), reads)
			})
		})
	}
}

func ms(n ...time.Duration) []time.Duration {
	for i := range n {
		n[i] *= time.Millisecond
	}
	return n
}

// A node is so slow that all reads from it reach their deadlines. Without a reply, the client cannot measure the
// node's latency. It must switch to another node anyway.
func TestNodeThatIsSlowerThanAllDeadlinesIsLeft(t *testing.T) {
	nearest(t, func(c *cluster) {
		c.setLatencies(ms(3, 1, 6)...)
		c.reads(c.T.Context(), 0, warmUpReads)
		require.GreaterOrEqual(c.T, c.lastReads(10)[1], 9)
		c.setLatencies(ms(3, 80, 6)...)
		begun, failed := time.Now(), 0
		for well := 0; well < 50; {
			ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Millisecond)
			well++
			if c.get(ctx, 0) != nil {
				failed++
				well = 0
			}
			cancel()
			require.LessOrEqual(c.T, time.Since(begun), 10*time.Second)
		}
		c.T.Logf("%d reads failed in %v", failed, time.Since(begun))
	})
}

// The test kills the nearest node at different times: before and after the client has measured the latencies of the
// other nodes.
func TestReadsLeaveAKilledNearestNode(t *testing.T) {
	for _, reads := range []int{1, 20, warmUpReads} {
		for i := range 3 {
			nearest(t, func(c *cluster) {
				latencies := ms(3, 3, 3)
				latencies[i] = time.Millisecond
				c.setLatencies(latencies...)
				c.reads(c.T.Context(), 0, reads)
				require.NoError(c.T, c.Kill(c.Addrs()[i]))
				longest, _ := c.timeReads(c.T.Context(), 200)
				c.T.Logf("node %d killed after %d reads: the longest %v", i, reads, longest)
				require.LessOrEqual(c.T, longest, 40*time.Millisecond)
				require.NoError(c.T, c.Restart(c.T.Context(), c.Addrs()[i]))
				if i > 0 && reads == warmUpReads {
					c.reads(c.T.Context(), 0, 1)
					time.Sleep(time.Second)
					c.reads(c.T.Context(), 0, 200)
					asked := c.lastReads(200)
					require.GreaterOrEqual(c.T, asked[i], 190, "%v: it is read from again", asked)
				}
			})
		}
	}
}

func TestLatencyOfNodesInOtherZonesCountsTwice(t *testing.T) {
	cfg := harness.Config{Masters: 1, Replicas: 2, Zones: []string{"a", "b", "a"}}
	for farther, want := range map[time.Duration]int{3: 0, 6: 1} {
		embedded(t, cfg, func(c *cluster) {
			c.setLatencies(ms(farther, 2, 9)...)
			c.reads(c.T.Context(), 0, warmUpReads)
			asked := c.lastReads(200)
			c.T.Logf("%d ms in the zone, 2 ms elsewhere: %v of 200 reads", int(farther), asked)
			require.GreaterOrEqual(c.T, asked[want], 190)
		}, zoned("a", routing.ReadNearest))
	}
}
