//go:build integration

package conformance

import (
	"testing"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestEmbedded(t *testing.T) {
	integration.Require(t) // slow
	integration.RequireEmbedded(t)
	Run(t, clustertest.Start(t, clustertest.Config{Replicas: 1}))
}

// This test runs only the protocol tests, because the rest of the suite does not depend on the cluster bus or on how
// nodes replicate.
func TestEmbeddedWithBus(t *testing.T) {
	integration.RequireEmbedded(t)
	t.Parallel()
	Protocol(t, clustertest.Start(t, clustertest.Config{Replicas: 1, Elect: true}))
}
