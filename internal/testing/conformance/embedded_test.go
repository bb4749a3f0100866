//go:build integration

package conformance

import (
	"os"
	"testing"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestEmbedded(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	if os.Getenv("SLOTMESH_EMBEDDED") == "skip" {
		t.Skip("SLOTMESH_EMBEDDED=skip")
	}
	Run(t, clustertest.Start(t, clustertest.Config{Replicas: 1}))
}

// This test runs only the protocol tests, because the rest of the suite does not depend on the cluster bus or on how
// nodes replicate.
func TestEmbeddedWithBus(t *testing.T) {
	if os.Getenv("SLOTMESH_EMBEDDED") == "skip" {
		t.Skip("SLOTMESH_EMBEDDED=skip")
	}
	t.Parallel()
	Protocol(t, clustertest.Start(t, clustertest.Config{Replicas: 1, Elect: true}))
}
