//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// withAtomicMigration runs a test on real servers that can migrate slots atomically.
func withAtomicMigration(t *testing.T, test func(c *harness.Cluster, servers *realcluster.Cluster)) {
	t.Helper()
	realcluster.RequireAtomicMigration(t)
	harness.Real(t, func(c *harness.Cluster) { test(c, c.Nodes.(*realcluster.Cluster)) })
}

// The servers move slots to another master and back, while callers read, write and scan. No call may
// fail, no write may be lost or run twice, and no scan may miss a key.
func TestAtomicMigrationCostsNoError(t *testing.T) {
	slots, groups := 384, 6 // one group of slots for each of the 6 source-target pairs of 3 masters
	if integration.Soak() {
		slots, groups = 3072, 180
	}
	withAtomicMigration(t, func(c *harness.Cluster, servers *realcluster.Cluster) {
		r := newResharding(c, slots)
		clients := r.connect(c)
		require.NoError(t, r.fill(c.Context(), c.Client))
		shifts := r.shifts(c.Client.SlotMap())[:groups]

		require.NoError(t, r.under(t.Context(), clients, func(ctx context.Context) error {
			for _, there := range shifts {
				for _, s := range []shift{there, {there.slots, there.to, there.from}} {
					if err := r.moveAtomically(ctx, servers, c.Client, &s); err != nil {
						return err
					}
				}
			}
			return nil
		}))

		t.Logf("%d migrations under %d calls", 2*groups, r.calls.Load())
		for _, h := range clients {
			require.NoError(t, h.workers[0].settled(c.Context()))
			stats := h.workers[0].client.Stats()
			t.Logf("%d MOVED, %d retries", stats.Moved, stats.Retries)
			require.Positive(t, stats.Moved)
			require.Zero(t, stats.Asked, "the migrations were atomic")
		}
	})
}

// moveAtomically moves the slots of s while the client `scanner` scans the cluster. After the move, moveAtomically
// waits until the workers have made more calls, so that the new master receives traffic.
func (r *resharding) moveAtomically(ctx context.Context, servers *realcluster.Cluster, scanner *slotmesh.Client, s *shift) error {
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	r.current.Store(s)
	var slots []uint16
	for _, slot := range s.slots {
		slots = append(slots, slot.slot)
	}
	var both errgroup.Group
	moving, moved := context.WithCancel(ctx)
	both.Go(func() error {
		defer moved()
		return servers.MigrateAtomically(ctx, r.addrs[s.to], slots...)
	})
	both.Go(func() error {
		for {
			if err := r.scan(ctx, scanner); err != nil || moving.Err() != nil {
				return err
			}
		}
	})
	if err := both.Wait(); err != nil {
		return err
	}
	enough := r.calls.Load() + 4*clientCount*workerCount
	return poll(ctx, harness.Timeout, func() (bool, error) { return r.calls.Load() >= enough, nil })
}

// scan checks that a scan finds all keys that the method `fill` has written.
func (r *resharding) scan(ctx context.Context, client *slotmesh.Client) error {
	found := make(map[string]bool)
	for key, err := range client.ScanAll(ctx, "") {
		if err != nil {
			return err
		}
		found[key] = true
	}
	for _, s := range r.slots {
		for i := range s.values {
			if key := s.key("value", i); !found[key] {
				return fmt.Errorf("the scan has missed %s", key)
			}
		}
	}
	return nil
}

func TestBlockedCallAndSubscriberFollowAtomicMigration(t *testing.T) {
	withAtomicMigration(t, func(c *harness.Cluster, servers *realcluster.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		list, channel := harness.KeyIn(slot, "list"), harness.KeyIn(slot, "channel")
		from, to, _ := c.OwnerAndOthers(slot)
		subscriber := c.Client.SSubscribe(ctx, channel)
		defer subscriber.Close()
		_, err := subscriber.ReceiveTimeout(ctx, harness.Timeout)
		require.NoError(t, err)
		messages := subscriber.Channel()
		popped := make(chan *redis.StringSliceCmd, 1)
		c.Callers.Go(func() { popped <- c.Client.BLPop(ctx, 0, list) })
		c.Eventually("BLPOP waits", func() bool { return c.HasBlockedClient(from) })

		require.NoError(t, servers.MigrateAtomically(ctx, to, slot))

		c.MustDo(to, "rpush", list, "job")
		job, err := (<-popped).Result()
		require.NoError(t, err)
		require.Equal(t, []string{list, "job"}, job)
		c.Eventually("the subscriber is at the new master", func() bool { return c.MustDo(to, "spublish", channel, "news") == int64(1) })
		c.Eventually("the message arrives", func() bool { return len(messages) > 0 })
		require.Equal(t, "news", (<-messages).Payload)
		require.NoError(t, servers.MigrateAtomically(ctx, from, slot))
	})
}
