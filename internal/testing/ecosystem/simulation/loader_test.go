package simulation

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
)

// Two instances read and update three rows. A Get never fails, and never returns a version that was invalidated
// before it began.
func TestLoaderReturnsNoInvalidatedValue(t *testing.T) {
	clustertest.Simulate(t, clustertest.SimOptions{Runs: fixRuns()}, func(t *clustertest.Sim) {
		ctx, ids := t.Context(), []int{0, 1, 2}
		var versions, invalidated [3]atomic.Int64
		newLoader := func() *slotmesh.Loader[int, int64] {
			loader, err := slotmesh.NewLoader(t.Client(), slotmesh.LoaderOptions[int, int64]{
				Key: func(id int) string { return "row:" + string(rune('a'+id)) }, TTL: time.Hour,
				Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
				Load: func(_ context.Context, ids []int) (map[int]int64, error) {
					rows := map[int]int64{}
					for _, id := range ids {
						rows[id] = versions[id].Load()
					}
					time.Sleep(30 * time.Millisecond)
					return rows, nil
				},
			})
			require.NoError(t, err)
			return loader
		}
		read := func(loader *slotmesh.Loader[int, int64]) {
			oldest := []int64{invalidated[0].Load(), invalidated[1].Load(), invalidated[2].Load()}
			rows, err := loader.GetMap(ctx, ids)
			require.NoError(t, err)
			for _, id := range ids {
				assert.GreaterOrEqual(t, rows[id], oldest[id], "row %d", id)
			}
		}
		loaders := []*slotmesh.Loader[int, int64]{newLoader(), newLoader()}
		for _, loader := range loaders {
			t.Go(func() {
				for i := range 8 {
					read(loader)
					time.Sleep(time.Duration(i*i*i) * 10 * time.Millisecond)
				}
			})
		}
		for _, id := range ids {
			t.Go(func() {
				for i := range 3 {
					time.Sleep(time.Duration(15+i*i*200) * time.Millisecond)
					if version := versions[id].Add(1); loaders[id%2].Invalidate(ctx, id) == nil {
						invalidated[id].Store(version)
					}
				}
			})
		}
		t.Settle()
		for _, id := range ids { // the client has repeated the failed deletions by now
			invalidated[id].Store(versions[id].Load())
		}
		for _, loader := range loaders {
			read(loader)
		}
	})
}
