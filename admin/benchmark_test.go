//go:build integration

package admin_test

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
)

// requireMeasuring skips a test that prints measurements.
func requireMeasuring(t *testing.T) {
	if os.Getenv("SLOTMESH_MEASURE") != "1" {
		t.Skip("SLOTMESH_MEASURE=1 runs this measurement; it needs a quiet machine")
	}
}

func TestMeasureCostOfThePage(t *testing.T) {
	requireMeasuring(t)
	b := shape{Masters: 30, Replicas: 1}.Real(t)
	h := admin.Handler(b.Admin, admin.HandlerOptions{})
	time.Sleep(5 * time.Second)
	for _, viewers := range []int{0, 10} {
		_, err := b.Admin.Metrics(t.Context())
		require.NoError(t, err)
		for range 20 {
			for range viewers {
				require.Equal(t, http.StatusOK, request(h, "GET", "state").Code)
			}
			time.Sleep(time.Second)
		}
		m, err := b.Admin.Metrics(t.Context())
		require.NoError(t, err)
		t.Logf("%d viewers: each master uses %.3f %% of a core", viewers, 100*m.Total.PerSecond.CPUSeconds/30)
	}
}
