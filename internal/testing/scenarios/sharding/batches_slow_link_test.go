//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	linkSpeed    = 10 << 20
	linkDeadline = 200 * time.Millisecond
)

// onSlowLink stores n values at the first master, and then limits its link.
func onSlowLink(c *harness.Cluster, n, size int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("chunk:", i); c.Client.SlotMap().Master(hashtag.Slot(key)) == c.Masters()[0] {
			keys = append(keys, key)
			c.MustDo(c.Masters()[0], "set", key, key+strings.Repeat(".", size))
		}
	}
	require.NoError(c.T, c.Faults.Bandwidth(c.Masters()[0], linkSpeed))
	return keys
}

// arrivingInTime returns the number of values that a batch gets.
func arrivingInTime(c *harness.Cluster, keys []string) (n int) {
	values, _ := batch.MGetAs(c.Within(linkDeadline), c.Client, batch.BytesCodec{Alloc: func(n int) []byte { return make([]byte, n) }}, keys)
	for key, value := range values.All() {
		require.Equal(c.T, key, strings.TrimRight(string(value), "."))
		n++
	}
	return n
}

func TestReadThatGivesUpLeavesTheLinkToTheNextOnes(t *testing.T) {
	for name, giveUp := range map[string]func(c *harness.Cluster, ctx context.Context, keys []string){
		"batch": func(c *harness.Cluster, ctx context.Context, keys []string) { _, _ = batch.MGet(ctx, c.Client, keys) },
		"one array": func(c *harness.Cluster, ctx context.Context, keys []string) {
			c.Client.MGet(ctx, slices.Repeat(keys[:1], len(keys))...)
			time.Sleep(100 * time.Millisecond) // only its duration shows that the reply is long
		},
		"single calls": func(c *harness.Cluster, ctx context.Context, keys []string) {
			var all sync.WaitGroup
			for _, key := range keys {
				all.Go(func() { c.Client.Get(ctx, key) })
			}
			all.Wait()
		},
	} {
		for _, size := range []int{16 << 10, 100 << 10} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					keys := onSlowLink(c, linkSpeed/size, size)
					giveUp(c, c.Within(linkDeadline), keys)
					time.Sleep(20 * time.Millisecond)
					next := keys[:len(keys)/8]
					for range 3 {
						require.Equal(t, len(next), arrivingInTime(c, next), "they need more than half of the link")
					}
				})
			})
		}
	}
}

func TestNodeIsNotAskedForFarMoreThanItsLinkCanCarry(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const size, fitting = 100 << 10, 20
		keys := onSlowLink(c, 10*fitting, size)
		asked := c.CountRequests(clustertest.Selector{Command: "get"})
		first := arrivingInTime(c, keys)
		require.InDelta(t, fitting, first, 1)
		for range 3 {
			time.Sleep(linkDeadline)
			before, began := asked.Hits(), time.Now()
			require.InDelta(t, first, arrivingInTime(c, keys), 1)
			require.Equal(t, linkDeadline, time.Since(began))
			require.LessOrEqual(t, asked.Hits()-before, 3*fitting)
		}

		const trip = 10 * time.Millisecond
		require.NoError(t, c.Faults.Bandwidth(c.Masters()[0], 0))
		require.NoError(t, c.Faults.Latency(c.Masters()[0], trip))
		roundTrips := func(keys []string) int {
			began := time.Now()
			require.Equal(t, len(keys), arrivingInTime(c, keys))
			return int(time.Since(began) / trip)
		}
		roundTrips(keys[:fitting]) // opens a connection
		require.Equal(t, 1, roundTrips(keys[:fitting]), "a call that fits")
		roundTrips(keys) // finds that the link has recovered
		require.Equal(t, 1, roundTrips(keys))
	})
}

func TestOneSlowReadCostsADistantClientNoLaterOne(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(t, c.Faults.Latency(c.Masters()[0], linkDeadline/4))
		c.Client = c.Connect()
		keys := onSlowLink(c, 100, 100<<10)
		c.OpenConnections(c.Client)
		require.Less(t, arrivingInTime(c, keys), len(keys))
		require.NoError(t, c.Faults.Bandwidth(c.Masters()[0], 0))
		for range 3 {
			time.Sleep(linkDeadline)
			require.Equal(t, len(keys), arrivingInTime(c, keys))
		}
	})
}

func TestReadThatAnotherNodeCanServeIsSentWhole(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		keys := onSlowLink(c, 100, 100<<10)
		c.Client = c.Connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferMaster })
		asked := c.CountRequests(clustertest.Selector{Addr: c.Masters()[0], Command: "get"})
		require.Less(t, arrivingInTime(c, keys), len(keys))
		time.Sleep(linkDeadline)
		before := asked.Hits()
		arrivingInTime(c, keys)
		require.Equal(t, len(keys), asked.Hits()-before)
	})
}
