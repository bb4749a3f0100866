//go:build integration

package failures_test

import (
	"context"
	"fmt"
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

// The functions of Watch have all connections, and read another key with the client while the shared connection is slow.
func TestReadsDoNotWaitForTheConnectionsOfWatch(t *testing.T) {
	withBusyRig(t, "MaxActiveConns", aPlainServer, func(t *testing.T, r *busyRig) {
		const maxActive = 4
		client := slotmesh.NewClient(&redis.Options{Addr: r.busy, Dialer: r.dial, MaxActiveConns: maxActive})
		defer client.Close()
		readPrice := getting(client, "price")
		watch := func(ctx context.Context, i int) error {
			return client.Watch(ctx, func(*redis.Tx) error {
				time.Sleep(10 * time.Millisecond)
				return readPrice(ctx, i)
			}, fmt.Sprint("order", i))
		}
		burst(maxActive, 0, watch).requireNoFailure(t, "at first") // leaves idle connections

		time.AfterFunc(80*time.Millisecond, r.Hold(clustertest.Selector{Key: "slow"}).Release)
		defer burst(1, 0, getting(client, "slow")).failures()
		time.Sleep(20 * time.Millisecond)
		overflow := burst(1, 0, readPrice)
		overflow.requireNoFailure(t, "behind the slow read")
		require.Less(t, overflow.longest, 20*time.Millisecond, "the read has overflowed")

		watches := burst(maxActive, 0, watch)
		watches.requireNoFailure(t, "in Watch")
		require.Less(t, watches.longest, 100*time.Millisecond)
	})
}
