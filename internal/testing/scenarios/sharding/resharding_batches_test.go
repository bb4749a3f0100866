//go:build integration

package sharding_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Slots of one master move to the others, while callers read and write 100 keys in each call. No call may
// fail, and every value must be right.
func TestReshardingCostsBatchesNoError(t *testing.T) {
	slots := 128 // slots per master; each worker must own at least 20 slots, because one call writes to 20 slots
	if integration.Soak() {
		slots = 1_800
	}
	harness.Real(t, func(c *harness.Cluster) {
		c.Discard() // later tests cannot use this cluster, because the slots do not move back
		testBatches(c, slots)
	})
}

func testBatches(c *harness.Cluster, slots int) {
	t := c.T
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	r := newResharding(c, 3*slots)
	clients := r.connect(c)
	client := clients[0].workers[0].client
	require.NoError(t, r.fill(ctx, client))
	away := slices.DeleteFunc(r.shifts(client.SlotMap()), func(s shift) bool { return s.from != 0 })

	var working sync.WaitGroup
	var errs [clientCount * workerCount]error
	for i, h := range clients {
		for j, w := range h.workers {
			working.Go(func() { errs[i*workerCount+j] = w.batches(ctx) })
		}
	}
	began, moved := time.Now(), 0
	for _, s := range away {
		require.NoError(t, r.move(ctx, &s))
		moved += len(s.slots)
	}
	t.Logf("%d slots moved in %v, under %d calls", moved, time.Since(began).Round(time.Millisecond), r.calls.Load())
	r.stop.Store(true)
	working.Wait()

	require.Equal(t, slots, moved)
	for _, err := range errs {
		require.NoError(t, err)
	}
	require.NoError(t, clients[0].workers[0].settled(ctx))
	for _, h := range clients {
		stats := h.workers[0].client.Stats()
		t.Logf("%d MOVED, %d ASK, %d commands split", stats.Moved, stats.Asked, stats.Splits)
		require.Positive(t, stats.Moved)
		require.Positive(t, stats.Asked)
		require.Positive(t, stats.Splits)
	}
}

// batches makes calls with 100 keys each, until the test stops the worker or a call fails.
func (w *worker) batches(ctx context.Context) error {
	for !w.stop.Load() {
		for _, call := range []func(*worker, context.Context) error{(*worker).mset, (*worker).mget} {
			if err := call(w, ctx); err != nil {
				return err
			}
			w.resharding.calls.Add(1)
		}
	}
	return nil
}
