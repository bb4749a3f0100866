//go:build integration

package stateful_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A price survives JSON only if it is 0.
type price struct{ cents int64 }

func priceLoader(t *testing.T, client *slotmesh.Client, cents *atomic.Int64, log *strings.Builder, loadTimeout, staleTTL time.Duration) *slotmesh.Loader[int, *price] {
	l, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, *price]{
		Key: rowKey, TTL: time.Hour, LoadTimeout: loadTimeout, StaleTTL: staleTTL, Logger: slog.New(slog.NewTextHandler(log, nil)),
		Load: func(_ context.Context, ids []int) (map[int]*price, error) {
			time.Sleep(time.Second)
			rows := make(map[int]*price)
			for _, id := range ids {
				rows[id] = &price{int64(id) * cents.Load()}
			}
			return rows, nil
		},
	})
	require.NoError(t, err)
	return l
}

func TestLoaderReturnsARowThatJSONWouldChangeWithoutCachingIt(t *testing.T) {
	for _, loadTimeout := range []time.Duration{0, time.Minute} {
		harness.Embedded(t, func(c *harness.Cluster) {
			t, ctx := c.T, c.T.Context()
			var cents atomic.Int64
			var log strings.Builder
			cents.Store(350)
			l := priceLoader(t, c.Client, &cents, &log, loadTimeout, 0)
			for _, isCached := range []bool{false, true} {
				got, err := l.Get(ctx, []int{0, 1})
				require.NoError(t, err)
				require.Equal(t, slotmesh.Loaded[*price]{Value: &price{}, OK: true, Hit: isCached}, got[0])
				require.ErrorContains(t, got[1].CacheErr, "field cents")
				require.Equal(t, slotmesh.Loaded[*price]{Value: &price{350}, OK: true, CacheErr: got[1].CacheErr}, got[1])
				require.Zero(t, c.Client.Exists(ctx, rowKey(1)).Val())
				pass(2 * time.Minute)
			}

			var seen sync.Map
			for range 9 {
				c.Callers.Go(func() {
					got, _, err := l.GetOne(ctx, 2)
					assert.NoError(t, err)
					assert.Equal(t, &price{700}, got)
					_, isShared := seen.Swap(got, true)
					assert.False(t, isShared)
				})
			}
			require.Less(t, timeOf(c.Callers.Wait), 3*time.Second, "after the first query, the callers do not take turns")
			require.Equal(t, 1, strings.Count(log.String(), "field cents"))
			require.EqualValues(t, 11, c.Client.Stats().Loader.Mistakes)

			cents.Store(0)
			for _, isCached := range []bool{false, false, true} {
				got, err := l.Get(ctx, []int{1})
				require.NoError(t, err)
				require.Equal(t, isCached, got[0].Hit)
			}
		})
	}
}

func TestRefreshDeletesAValueWhoseRowJSONWouldChange(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var cents atomic.Int64
		l := priceLoader(c.T, c.Client, &cents, new(strings.Builder), time.Minute, time.Hour)
		requirePrice := func(want int64) {
			got, _, err := l.GetOne(c.Context(), 1)
			require.NoError(c.T, err)
			require.Equal(c.T, &price{want}, got)
		}
		requirePrice(0)
		cents.Store(350)
		pass(time.Hour + time.Minute)
		requirePrice(0)
		pass(5 * time.Second)
		requirePrice(350)
	})
}

func TestUpdateWritesNoValueThatJSONWouldChange(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		_, err := slotmesh.Update(c.Context(), c.Client, batch.JSONCodec[price]{}, "k", 0, func(price, bool) (price, error) { return price{350}, nil })
		require.ErrorContains(c.T, err, "field cents")
		require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
		require.Zero(c.T, c.Client.Exists(c.Context(), "k").Val())
	})
}

func TestRowsThatCannotBeCachedDoNotWaitForMaxUncachedLoads(t *testing.T) {
	for _, loadTimeout := range []time.Duration{0, time.Minute} {
		harness.Embedded(t, func(c *harness.Cluster) {
			var cents atomic.Int64
			cents.Store(350)
			l := priceLoader(c.T, c.Client, &cents, new(strings.Builder), loadTimeout, 0)
			for n := range 100 {
				c.Callers.Go(func() {
					_, _, err := l.GetOne(c.Context(), 1+n%5)
					assert.NoError(c.T, err)
				})
			}
			require.Less(c.T, timeOf(c.Callers.Wait), 3*time.Second, "one query with the lock, and then all others at once")
		})
	}
}
