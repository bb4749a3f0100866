//go:build integration

package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestDeadSeedsDelayNoClient(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		closed, silent := harness.ClosedPort(c.T), harness.SilentPort(c.T)
		for _, seeds := range [][]string{{closed, c.Addrs()[1]}, {c.Addrs()[2], closed}, {silent, c.Addrs()[0], closed}} {
			start := time.Now()
			c.RequireWorks(c.Connect(c.Direct, harness.NoRetries, func(o *slotmesh.Options) { o.Addrs = seeds }))
			require.Less(c.T, time.Since(start), 2*time.Second, "the silent seed is not waited for")
		}
	})
}

func TestServerWithoutSlotsIsNoSeed(t *testing.T) {
	for want, lines := range map[string][]string{
		": not a cluster node":               nil,
		": knows no node that serves a slot": {"cluster-enabled yes"},
	} {
		server := realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: lines})
		addr := server.Addrs()[0]
		err := connectError(t, slotmesh.Options{Addrs: []string{addr}})
		require.ErrorContains(t, err, addr+want)
	}
}
