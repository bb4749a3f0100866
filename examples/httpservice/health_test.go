//go:build integration

package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestServiceIsNotReadyWhileAMasterIsUnreachable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		require.Equal(t, http.StatusOK, caller.status("GET", "/readyz"))
		for _, master := range cluster.Masters() {
			require.NoError(t, cluster.Cut(clustertest.Clients, master))
			response, text := caller.send("GET", "/readyz", "")
			require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
			require.NotContains(t, text, master, "callers see no details of the cluster")
			require.Equal(t, http.StatusOK, caller.status("GET", "/livez"), "a restart of the service would not help")
			require.NoError(t, cluster.Heal(clustertest.Clients, master))
			require.Equal(t, http.StatusOK, caller.status("GET", "/readyz"))
		}
	})
}
