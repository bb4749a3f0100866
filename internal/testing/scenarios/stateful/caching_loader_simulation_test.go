//go:build integration

package stateful_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// Two processes read three rows that are stale after 20 ms, so most changes of a row meet a refresh. No Get fails, or returns a
// version that was invalidated before it began.
func TestSized_RefreshesReturnNoInvalidatedValueUnderFaults(t *testing.T) {
	runs := integration.Size(2, 10)
	if integration.Soak() {
		runs = 300
	}
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "sentinel": {Sentinels: 1}} {
		t.Run(name, func(t *testing.T) {
			clustertest.Simulate(t, clustertest.SimOptions{Cluster: cfg, Runs: runs}, changeStaleRows)
		})
	}
}

func changeStaleRows(t *clustertest.Sim) {
	ctx, ids := t.Context(), []int{0, 1, 2}
	var versions, invalidated [3]atomic.Int64
	var queries atomic.Int64
	clients := []*slotmesh.Client{t.Client(), t.Client()}
	var loaders []*loader
	for _, client := range clients {
		l, err := slotmesh.NewLoader(client, loaderOptions{
			Key: rowKey, TTL: 20 * time.Millisecond, StaleTTL: time.Hour, LoadTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
			Load: func(_ context.Context, ids []int) (map[int]int, error) {
				rows := make(map[int]int)
				for _, id := range ids {
					rows[id] = int(versions[id].Load())
				}
				time.Sleep(time.Duration(queries.Add(1)*70%200) * time.Millisecond) // so a later query can end first
				return rows, nil
			},
		})
		require.NoError(t, err)
		loaders = append(loaders, l)
	}
	read := func(l *loader) {
		oldest := []int64{invalidated[0].Load(), invalidated[1].Load(), invalidated[2].Load()}
		rows, err := l.GetMap(ctx, ids)
		require.NoError(t, err)
		for _, id := range ids {
			assert.GreaterOrEqual(t, int64(rows[id]), oldest[id], "row %d", id)
		}
	}
	for _, l := range loaders {
		t.Go(func() {
			for range 30 {
				read(l)
				time.Sleep(40 * time.Millisecond)
			}
		})
	}
	for _, id := range ids {
		t.Go(func() {
			for range 5 {
				time.Sleep(time.Duration(350+30*id) * time.Millisecond)
				if version := versions[id].Add(1); loaders[id%2].Invalidate(ctx, id) == nil {
					invalidated[id].Store(version)
				}
			}
		})
	}
	t.Settle()

	// The failed deletions have been repeated by now. Whatever the faults have left behind, refreshes go on.
	refreshes := func() int64 { return clients[0].Stats().Loader.Refreshes + clients[1].Stats().Loader.Refreshes }
	for _, id := range ids {
		invalidated[id].Store(versions[id].Load())
	}
	for i, before := 0, refreshes(); i < 2 || refreshes() == before; i++ {
		require.Less(t, i, 20, "no row is refreshed")
		read(loaders[i%2])
		time.Sleep(500 * time.Millisecond)
	}
}
