package slotmeshotel_test

import (
	"context"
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
		}, metricsBelow(t, reader, "slotmesh.loader."))
	})
}
