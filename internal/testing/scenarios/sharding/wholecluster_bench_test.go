package sharding_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// BenchmarkScan reads a million keys with ScanAll, with Scan, and with SCAN in the ForEachMaster of go-redis, one master
// after the other. The three take turns, and use the same COUNT. It reports our times as multiples of that of go-redis.
func BenchmarkScan(b *testing.B) {
	const keys = 1_000_000
	ctx, cluster := b.Context(), realcluster.Start(b, realcluster.Config{})
	client := harness.Connect(b, slotmesh.Options{Addrs: cluster.Masters()})
	peer := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Masters()})
	defer peer.Close()
	for key, err := range batch.MSetSeq(ctx, client, numberedPairs(keys)) {
		require.NoError(b, err, key)
	}
	for name, count := range map[string]int{"count=1000": 1000, "count=10000": 10_000} {
		found := 0
		iterate := func(ctx context.Context, on redis.Cmdable) error {
			it := on.Scan(ctx, 0, "", int64(count)).Iterator()
			for range it.Vals(ctx) {
				found++
			}
			return it.Err()
		}
		var one sync.Mutex
		scans := []func() error{
			func() error {
				return peer.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
					one.Lock()
					defer one.Unlock()
					return iterate(ctx, node)
				})
			},
			func() error { return iterate(ctx, client) },
			func() error {
				for _, err := range client.ScanAll(ctx, "", slotmesh.WithScanCount(count)) {
					if found++; err != nil {
						return err
					}
				}
				return nil
			},
		}
		b.Run(name, func(b *testing.B) {
			took := make([]time.Duration, len(scans))
			for b.Loop() {
				for i, scan := range scans {
					found = 0
					began := time.Now()
					require.NoError(b, scan())
					took[i] += time.Since(began)
					require.GreaterOrEqual(b, found, keys)
				}
			}
			b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "Scan/go-redis")
			b.ReportMetric(took[2].Seconds()/took[0].Seconds(), "ScanAll/go-redis")
		})
	}
}
