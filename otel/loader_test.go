package slotmeshotel_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	slotmeshotel "github.com/slotmesh/slotmesh/otel"
)

func TestMetricsOfLoaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), clustertest.Start(t, clustertest.Config{Masters: 1, InMemory: true})
		client, reader := cluster.Client(t), sdkmetric.NewManualReader()
		_, err := slotmeshotel.InstrumentMetrics(client, slotmeshotel.MetricsOptions{Provider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))})
		require.NoError(t, err)
		require.Empty(t, metricsBelow(t, reader, "slotmesh.loader."))
		loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, int]{
			Key: strconv.Itoa, TTL: time.Hour,
			Load: func(context.Context, []int) (map[int]int, error) { return map[int]int{1: 1, 2: 2}, nil },
		})
		require.NoError(t, err)
		get := func(ids ...int) {
			_, err := loader.Get(ctx, ids)
			require.NoError(t, err)
		}

		get(1, 2, 2)
		get(1, 2)
		require.NoError(t, client.Set(ctx, "2", "old", 0).Err())
		get(2)
		require.NoError(t, cluster.Kill(cluster.Masters()[0]))
		get(1)
		require.Error(t, loader.Invalidate(ctx, 1))
		require.Equal(t, map[string]float64{
			"hits": 2, "misses": 5, "loads": 4, "loads.uncached": 1, "mistakes": 0, "undecodable": 1, "deletes.pending": 1,
			"hits.stale": 0, "refreshes": 0, "refreshes.failed": 0,
		}, metricsBelow(t, reader, "slotmesh.loader."))
	})
}

func TestMetricsOfStaleValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, reader := clustertest.Start(t, clustertest.Config{Masters: 1, InMemory: true}).Client(t), sdkmetric.NewManualReader()
		_, err := slotmeshotel.InstrumentMetrics(client, slotmeshotel.MetricsOptions{Provider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))})
		require.NoError(t, err)
		loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, int]{
			Key: strconv.Itoa, TTL: time.Second, StaleTTL: time.Hour, LoadTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
			Load: func(_ context.Context, ids []int) (map[int]int, error) {
				if len(ids) == 1 {
					return nil, errors.New("down")
				}
				return map[int]int{1: 1, 2: 2}, nil
			},
		})
		require.NoError(t, err)
		for _, ids := range [][]int{{1, 2}, {1, 2}, {1}} { // a load, a refresh, and one that fails
			_, err := loader.Get(t.Context(), ids)
			require.NoError(t, err)
			time.Sleep(2 * time.Second)
		}
		require.Subset(t, metricsBelow(t, reader, "slotmesh.loader."), map[string]float64{"hits.stale": 3, "refreshes": 2, "refreshes.failed": 1, "loads": 5})
	})
}
