//go:build integration

package slotmesh_test

import (
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestSized_ConsumerOfTheGuideHandlesEveryEntry(t *testing.T) {
	const patience = 2 * time.Second
	clustertest.Simulate(t, clustertest.SimOptions{Runs: integration.Size(3, 20)}, func(t *clustertest.Sim) {
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
		t.Cleanup(func() { _ = client.Close() })
		ctx, streams := t.Context(), []string{"orders", "payments"}
		for _, stream := range streams {
			require.NoError(t, client.XGroupCreateMkStream(ctx, stream, "workers", "0").Err())
		}
		var handled sync.Map
		go consume(ctx, client, "worker-1", streams, patience, func(entry redis.XMessage) error {
			handled.Store(entry.Values["job"], true)
			return nil
		})
		requireJobsAreHandled(t, client, streams, patience, &handled)
	})
}

// Each start of a worker has a new name, as in Kubernetes. So the entries of a dead worker are handled only if they are claimed.
func TestSized_ConsumerOfTheGuideSurvivesDyingAndPausingWorkers(t *testing.T) {
	const patience = 2 * time.Second
	opts := clustertest.SimOptions{Runs: integration.Size(3, 20)}
	if integration.Soak() {
		opts.Runs = 500
	}
	clustertest.Simulate(t, opts, func(t *clustertest.Sim) {
		connect := func(t *clustertest.Sim) *slotmesh.Client {
			client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
			client.AddHook(t.Hook())
			t.Cleanup(func() { _ = client.Close() })
			return client
		}
		ctx, client, streams := t.Context(), connect(t), []string{"orders", "payments"}
		for _, stream := range streams {
			require.NoError(t, client.XGroupCreateMkStream(ctx, stream, "workers", "0").Err())
		}
		var handled sync.Map
		for range 2 {
			t.Process("worker", func(t *clustertest.Sim) {
				go consume(t.Context(), connect(t), rand.Text(), streams, patience, func(entry redis.XMessage) error {
					handled.Store(entry.Values["job"], true)
					return nil
				})
			})
		}
		requireJobsAreHandled(t, client, streams, patience, &handled)
	})
}

func TestConsumerOfTheGuideGoesOnAfterAnEmptyRestart(t *testing.T) {
	for _, streams := range [][]string{{"orders"}, {"orders", "payments"}} {
		synctest.Test(t, func(t *testing.T) {
			cluster := clustertest.Start(t, clustertest.Config{InMemory: true})
			ctx, client := t.Context(), cluster.Client(t)
			var handled atomic.Int64
			go consume(ctx, client, "worker-1", streams, time.Minute, func(redis.XMessage) error {
				handled.Add(1)
				return nil
			})
			requireNewEntriesAreHandled := func() {
				time.Sleep(5 * time.Second)
				for _, stream := range streams {
					require.NoError(t, client.XAdd(ctx, &redis.XAddArgs{Stream: stream, Values: []string{"job", "1"}}).Err())
				}
				time.Sleep(time.Second)
				require.EqualValues(t, len(streams), handled.Swap(0))
			}
			requireNewEntriesAreHandled()

			master := client.SlotMap().Master(hashtag.Slot("orders"))
			require.NoError(t, cluster.Kill(master))
			require.NoError(t, cluster.Restart(ctx, master))
			requireNewEntriesAreHandled()
			require.EqualValues(t, 1, client.XLen(ctx, "orders").Val(), "the restart has kept the first entry")
		})
	}
}

// requireJobsAreHandled adds jobs while the faults go on. Each one that was acknowledged must be in `handled` afterwards.
func requireJobsAreHandled(t *clustertest.Sim, client *slotmesh.Client, streams []string, patience time.Duration, handled *sync.Map) {
	ctx := t.Context()
	var added []string
	t.Go(func() {
		for i := range 6 {
			job := fmt.Sprint("job", i)
			if client.XAdd(ctx, &redis.XAddArgs{Stream: streams[i%2], Values: []string{"job", job}}).Err() == nil {
				added = append(added, job)
			}
			time.Sleep(patience / 4)
		}
	})
	t.Settle()
	require.NotEmpty(t, added, "no job was added")
	time.Sleep(3 * patience)
	for _, job := range added {
		_, ok := handled.Load(job)
		require.True(t, ok, "%s was never handled", job)
	}
}
