package orders

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestLimitEnds(t *testing.T) {
	clustertest.Simulate(t, clustertest.SimOptions{Runs: 20}, func(t *clustertest.Sim) {
		client := t.Client()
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
