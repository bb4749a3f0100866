//go:build integration

package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestServiceStaysReadyWhileOneMasterIsUnreachable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		require.NoError(t, cluster.Cut(clustertest.Clients, cluster.Masters()[0]))
		var failed int
		for range 30 {
			if caller.status("GET", "/readyz") != http.StatusOK {
				failed++
			}
		}
		require.LessOrEqual(t, failed, 1, "only the check that finds the silent master can fail")
	})
}

func TestServiceIsNotReadyWhileAllMastersAreUnreachable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		require.Equal(t, http.StatusOK, caller.status("GET", "/readyz"))
		for _, master := range cluster.Masters() {
			require.NoError(t, cluster.Cut(clustertest.Clients, master))
		}
		response, text := caller.send("GET", "/readyz", "")
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
		require.Equal(t, http.StatusOK, caller.status("GET", "/livez"), "a restart of the service would not help")
		for _, master := range cluster.Masters() {
			require.NotContains(t, text, master, "callers see no details of the cluster")
			require.NoError(t, cluster.Heal(clustertest.Clients, master))
		}
		require.Equal(t, http.StatusOK, caller.status("GET", "/readyz"))
	})
}
