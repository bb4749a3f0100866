//go:build integration

package client_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func ping(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }

// clusterSlotsOf returns an option that sets Options.ClusterSlots to a function that counts its calls.
func clusterSlotsOf(c *harness.Cluster, calls *atomic.Int64) func(*slotmesh.Options) {
	var slots []redis.ClusterSlot
	for _, shard := range c.Client.SlotMap().Shards() {
		r := shard.Ranges[0]
		slots = append(slots, redis.ClusterSlot{Start: int(r.First), End: int(r.Last), Nodes: []redis.ClusterNode{{Addr: shard.Master.Addr}}})
	}
	return func(o *slotmesh.Options) {
		o.ClusterSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			calls.Add(1)
			return slots, nil
		}
	}
}

// The network has no delay here, so virtual time passes only if a call waits for a limit.
func TestCallsForAllNodesDoNotWaitForTheRateLimit(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		for _, client := range []*slotmesh.Client{c.Client, c.Connect(clusterSlotsOf(c, new(atomic.Int64)))} {
			calls := []func() error{
				func() error { return client.ForEachMaster(ctx, ping) },
				func() error { return client.ForEachSlave(ctx, ping) },
				func() error { return client.ForEachShard(ctx, ping) },
				func() error { return client.DBSize(ctx).Err() },
				func() error { return client.ConfigGet(ctx, "maxmemory").Err() },
				func() error { return client.Ready(ctx) },
			}
			before := client.Stats().Refreshes
			for range 30 {
				start := time.Now()
				errs := make([]error, len(calls))
				var callers sync.WaitGroup
				for i, call := range calls {
					callers.Go(func() { errs[i] = call() })
				}
				callers.Wait()
				require.Equal(t, make([]error, len(calls)), errs)
				require.Zero(t, time.Since(start))
				time.Sleep(100 * time.Millisecond)
			}
			loads := client.Stats().Refreshes - before
			require.GreaterOrEqual(t, loads, int64(3), "the map is never older than a second")
			require.LessOrEqual(t, loads, int64(3*5))
		}
	})
}

func TestForEachMasterSeesAFailover(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		require.NoError(t, c.Client.ForEachMaster(ctx, ping))
		require.NoError(t, c.Faults.Promote(ctx, c.Addrs()[3]))
		require.NoError(t, c.Client.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
			return node.FlushAll(ctx).Err() // a replica would refuse it
		}))
	})
}

// Frequent health checks must not delay the load that follows a real change.
func TestForEachMasterLeavesQueriesForOthers(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, start := c.T, c.Context(), time.Now()
		for range 20 {
			require.NoError(t, c.Client.ForEachMaster(ctx, ping))
		}
		require.NoError(t, c.Client.Refresh(ctx))
		require.NoError(t, c.Client.Refresh(ctx))
		require.Zero(t, time.Since(start))
	})
}

func TestForEachMasterNeedsASlotMap(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var reachable atomic.Bool
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(),
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if !reachable.Load() {
					return nil, net.ErrClosed
				}
				return c.Dialer(ctx, network, addr)
			},
		})
		defer client.Close()
		for range 5 {
			require.ErrorContains(c.T, client.ForEachMaster(c.Context(), ping), "no node answered")
		}
		reachable.Store(true)
		c.Eventually("the map is loaded", func() bool { return client.ForEachMaster(c.Context(), ping) == nil })
	})
}

func TestClusterSlotsIsCalledAtMostFiveTimesPerSecond(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var calls atomic.Int64
		start := time.Now()
		client := c.Connect(clusterSlotsOf(c, &calls))
		for range 20 {
			require.NoError(c.T, client.Refresh(c.Context()))
			require.LessOrEqual(c.T, calls.Load(), 5*int64(1+time.Since(start)/time.Second))
		}
	})
}
