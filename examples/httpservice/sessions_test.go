//go:build integration

package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestSessionSurvivesFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		response, _ := caller.send("POST", "/login", "user=Ada")
		require.Equal(t, http.StatusOK, response.StatusCode)
		require.Equal(t, http.StatusNoContent, caller.status("PUT", "/cart/apple?count=3"))

		userKey, _ := sessionKeys(response.Cookies()[0].Value)
		master, err := cluster.Owner(t.Context(), hashtag.Slot(userKey))
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(master))
		response, _ = caller.send("GET", "/session", "")
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode, "the caller is not logged out")
		require.Equal(t, "1", response.Header.Get("Retry-After"))

		require.NoError(t, cluster.Promote(t.Context(), replicaOf(t, cluster, master)))
		response, text := caller.send("GET", "/session", "")
		require.Equal(t, http.StatusOK, response.StatusCode)
		require.JSONEq(t, `{"user":"Ada","cart":{"apple":"3"}}`, text)
	})
}

// replicaOf returns the address of the replica of a master. The node must have been a master since the start.
func replicaOf(t *testing.T, cluster *clustertest.Cluster, master string) string {
	for i, addr := range cluster.Masters() {
		if addr == master {
			return cluster.Addrs()[len(cluster.Masters())+i]
		}
	}
	require.FailNow(t, "not a master", master)
	return ""
}

func TestCartHasTheLastCountOfEachItemUntilLogout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		require.Equal(t, http.StatusUnauthorized, caller.status("PUT", "/cart/apple?count=1"))
		caller.send("POST", "/login", "user=Ada")
		for _, path := range []string{"/cart/apple?count=1", "/cart/pear?count=2", "/cart/fig?count=4", "/cart/pear?count=0", "/cart/apple?count=7"} {
			require.Equal(t, http.StatusNoContent, caller.status("PUT", path))
		}
		_, text := caller.send("GET", "/session", "")
		require.JSONEq(t, `{"user":"Ada","cart":{"apple":"7","fig":"4"}}`, text)
		for _, path := range []string{"/cart/apple", "/cart/apple?count=-1", "/cart/apple?count=x", "/cart/" + strings.Repeat("x", 101) + "?count=1"} {
			require.Equal(t, http.StatusBadRequest, caller.status("PUT", path), path)
		}

		require.Equal(t, http.StatusNoContent, caller.status("POST", "/logout"))
		require.Equal(t, http.StatusUnauthorized, caller.status("GET", "/session"))
		for _, addr := range cluster.Masters() {
			keys, err := cluster.Do(t.Context(), addr, "keys", "session:*")
			require.NoError(t, err)
			require.Empty(t, keys)
		}
	})
}

// Session IDs are used in key names, so a forged ID must not reach the cluster.
func TestForgedSessionIDIsNoSession(t *testing.T) {
	for _, id := range []string{"", "x", "{}", strings.Repeat("A", 25) + "}", strings.Repeat("a", 26), strings.Repeat("A", 65)} {
		_, err := sessions{client: nil}.load(t.Context(), id)
		require.Equal(t, errNoSession, err, id)
		require.NoError(t, sessions{client: nil}.remove(t.Context(), id), id)
	}
}
