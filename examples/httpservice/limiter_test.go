//go:build integration

package main

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestLimitIsExactOverAllInstances(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		callers := []*caller{
			startInstance(t, cluster, settings{}).caller("10.0.0.1"),
			startInstance(t, cluster, settings{}).caller("10.0.0.1"),
		}
		var accepted, rejected atomic.Int32
		var requests sync.WaitGroup
		for i := range 400 {
			requests.Go(func() {
				switch callers[i%2].status("GET", "/pages?name=home") {
				case http.StatusOK:
					accepted.Add(1)
				case http.StatusTooManyRequests:
					rejected.Add(1)
				}
			})
		}
		requests.Wait()
		require.EqualValues(t, 100, accepted.Load())
		require.EqualValues(t, 300, rejected.Load())
	})
}

// The limiter uses a sliding window: the limit holds for every period of length limitWindow.
func TestCallerMayContinueWhenTheWindowHasPassed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		i := startInstance(t, cluster, settings{limit: 10})
		caller := i.caller("10.0.0.1")
		accepted := func() (n int) {
			for n < 20 && caller.status("GET", "/pages?name=home") == http.StatusOK {
				n++
			}
			return n
		}
		for range 3 {
			require.Equal(t, http.StatusOK, caller.status("GET", "/pages?name=home"))
		}
		time.Sleep(limitWindow / 2)
		for range 3 {
			require.Equal(t, 7, accepted())
			response, _ := caller.send("GET", "/pages?name=home", "")
			require.Equal(t, http.StatusTooManyRequests, response.StatusCode)
			require.Equal(t, "5", response.Header.Get("Retry-After"))
			require.Equal(t, http.StatusOK, i.caller("10.0.0.2").status("GET", "/pages?name=home"), "each caller has its own limit")
			time.Sleep(limitWindow / 2)
			require.Equal(t, 3, accepted())
			time.Sleep(limitWindow / 2)
		}
	})
}

func TestRequestsAreAllowedWhileTheLimitIsUnavailable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		master, err := cluster.Owner(t.Context(), hashtag.Slot("limit:10.0.0.1"))
		require.NoError(t, err)
		require.NoError(t, cluster.Pause(master))
		page := pageOn(t, cluster, func(addr string) bool { return addr != master })
		for range 3 {
			require.Equal(t, http.StatusOK, caller.status("GET", "/pages?name="+page))
		}
	})
}
