package failures_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestReadsThatHaveOverflowedLeaveAHungNode(t *testing.T) {
	withBusyRig(t, "PreferMaster", clustertest.Config{Masters: 1, Replicas: 1}, func(t *testing.T, r *busyRig) {
		client := r.connect(func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferMaster })
		require.NoError(t, watchAndIncrement(t.Context(), client, "n", nothing)) // leaves an idle connection
		time.AfterFunc(500*time.Millisecond, func() { _ = r.Pause(r.busy) })
		reads := r.arrive(500, 2*time.Second, 0, getting(client, "n"))
		reads.requireNoFailure(t, "while the master hangs")
		require.Less(t, reads.longest, time.Second)
	})
}

// The function of Watch reads another key with the client, while other callers read large values.
func TestReadsDoNotWaitForTheConnectionsOfWatch(t *testing.T) {
	withBusyRig(t, "MaxActiveConns", aPlainServer, func(t *testing.T, r *busyRig) {
		const maxActive = 4
		client := slotmesh.NewClient(&redis.Options{Addr: r.busy, Dialer: r.dial, MaxActiveConns: maxActive})
		defer client.Close()
		require.NoError(t, r.Set(t.Context(), "large", strings.Repeat("x", 600<<10)))
		require.NoError(t, r.Bandwidth(r.busy, 10<<20))
		readPrice := getting(client, "price")

		var others sync.WaitGroup
		defer others.Wait()
		others.Go(func() { r.arrive(200, 5*time.Second, 0, readPrice).failures() })
		others.Go(func() {
			r.arrive(7, 5*time.Second, 0, func(ctx context.Context, i int) error {
				return client.GetRange(ctx, "large", int64(i), -1).Err()
			}).failures()
		})
		watches := new(load)
		for range 10 {
			time.Sleep(470 * time.Millisecond)
			for range maxActive {
				watches.start(0, func(ctx context.Context, i int) error {
					return client.Watch(ctx, func(*redis.Tx) error {
						time.Sleep(20 * time.Millisecond)
						return readPrice(ctx, i)
					}, fmt.Sprint("order", i))
				})
			}
		}
		watches.requireNoFailure(t, "in Watch")
		require.Less(t, watches.longest, 2*time.Second)
	})
}
