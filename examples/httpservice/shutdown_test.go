//go:build integration

package main

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestShutdownLosesNoRequest(t *testing.T) {
	const drain, running = 10 * time.Second, 50
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		i := startInstance(t, cluster, settings{drain: drain})
		caller := i.caller("10.0.0.1")
		i.stop()
		synctest.Wait()
		require.Equal(t, http.StatusServiceUnavailable, caller.status("GET", "/readyz"), "load balancers select other instances")
		require.Equal(t, http.StatusOK, caller.status("GET", "/livez"))

		time.Sleep(drain - 100*time.Millisecond)
		held := cluster.Hold(clustertest.Selector{Command: "set"})
		var requests sync.WaitGroup
		statuses := make([]int, running)
		for n := range running {
			requests.Go(func() { statuses[n] = caller.status("PUT", fmt.Sprint("/pages/", n)) })
		}
		time.Sleep(200 * time.Millisecond)
		require.Zero(t, i.caller("10.0.0.2").status("GET", "/livez"), "the listener is closed")
		require.Empty(t, i.stopped, "the instance waits for the running requests")
		held.Release()
		requests.Wait()
		require.NoError(t, <-i.stopped)
		for n, status := range statuses {
			require.Equal(t, http.StatusNoContent, status)
			key := pageKey(fmt.Sprint(n))
			owner, err := cluster.Owner(t.Context(), hashtag.Slot(key))
			require.NoError(t, err)
			_, err = cluster.Do(t.Context(), owner, "get", key)
			require.NoError(t, err, "the page is stored")
		}
	})
}
