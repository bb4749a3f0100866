//go:build integration

package conformance_test

import (
	"testing"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/conformance"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestRealCluster(t *testing.T) {
	// With a shorter timeout, the nodes may consider each other failed when the machine is busy.
	conformance.Run(t, realcluster.Start(t, realcluster.Config{NodeTimeout: 15 * time.Second, MayGoDown: true}))
}

// Only the protocol tests depend on replicas, so the rest of the suite does not run here.
func TestRealClusterWithReplicas(t *testing.T) {
	t.Parallel()
	conformance.Protocol(t, realcluster.Start(t, realcluster.Config{Replicas: 1, MayGoDown: true}))
}
