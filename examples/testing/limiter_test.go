package orders

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestLimitEnds(t *testing.T) {
	clustertest.Simulate(t, clustertest.SimOptions{Runs: 20}, func(t *clustertest.Sim) {
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
		t.Cleanup(func() { _ = client.Close() })
		require.NoError(t, client.Ready(t.Context())) // connect before the faults begin
		t.Go(func() {
			for range 4 {
				Allow(t.Context(), client, "ann")
			}
		})
		t.Settle()
		time.Sleep(time.Minute)
		require.True(t, Allow(t.Context(), client, "ann"), "ann is still blocked")
	})
}
