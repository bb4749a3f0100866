//go:build integration

package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestInstancesSeeEachOthersChanges(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		a := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		b := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		read := func(c *caller) string {
			_, text := c.send("GET", "/pages?name=home&name=news", "")
			return text
		}
		require.JSONEq(t, `{"pages":{},"missing":["home","news"]}`, read(b))
		for i, writer := range []*caller{a, b, a} {
			text := fmt.Sprint("version ", i)
			response, _ := writer.send("PUT", "/pages/home", text)
			require.Equal(t, http.StatusNoContent, response.StatusCode)
			synctest.Wait() // wait for the invalidations; no time passes, so the pages cannot simply expire
			want := fmt.Sprintf(`{"pages":{"home":%q},"missing":["news"]}`, text)
			require.JSONEq(t, want, read(a))
			require.JSONEq(t, want, read(b))

			// Write directly to the node, so that no invalidation is published. If both instances still return the old
			// text, this proves that they have cached the page.
			owner, err := cluster.Owner(t.Context(), hashtag.Slot(pageKey("home")))
			require.NoError(t, err)
			_, err = cluster.Do(t.Context(), owner, "set", pageKey("home"), "unnoticed")
			require.NoError(t, err)
			require.JSONEq(t, want, read(a))
			require.JSONEq(t, want, read(b))
		}
	})
}

// If the connection for invalidations breaks, messages are lost. The instance then removes all pages from its cache.
func TestCacheIsEmptyAfterLostInvalidations(t *testing.T) {
	cache := &cache{}
	_, reserved, _ := cache.get("home")
	cache.fill("home", reserved, "old")
	_, _, ok := cache.get("home")
	require.False(t, ok, "nothing is cached before the first subscription")

	cache.reset()
	_, reserved, _ = cache.get("home")
	cache.fill("home", reserved, "old")
	text, _, ok := cache.get("home")
	require.True(t, ok)
	require.Equal(t, "old", text)

	_, reserved, _ = cache.get("news")
	cache.reset()
	cache.fill("news", reserved, "old")
	for _, name := range []string{"home", "news"} {
		_, _, ok = cache.get(name)
		require.False(t, ok, name)
	}
}

func TestPageThatChangesWhileItIsReadIsNotCached(t *testing.T) {
	cache := &cache{}
	cache.reset()
	_, reserved, _ := cache.get("home")
	cache.remove("home")
	cache.fill("home", reserved, "old")
	_, _, ok := cache.get("home")
	require.False(t, ok)
}

func TestCacheHasALimit(t *testing.T) {
	cache := &cache{}
	cache.reset()
	for i := range 2 * maxCached {
		name := fmt.Sprint(i)
		_, reserved, _ := cache.get(name)
		cache.fill(name, reserved, "text")
		_, _, ok := cache.get(name)
		require.True(t, ok, "the newest page is cached")
	}
	require.Len(t, cache.entries, maxCached)
}

func TestOtherPagesAreShownWhileAShardIsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		down := cluster.Masters()[0]
		lost := pageOn(t, cluster, func(addr string) bool { return addr == down })
		kept := pageOn(t, cluster, func(addr string) bool { return addr != down })
		caller.send("PUT", "/pages/"+kept, "still here")
		synctest.Wait()
		require.NoError(t, cluster.Kill(down))

		response, text := caller.send("GET", "/pages?name="+lost+"&name="+kept, "")
		require.Equal(t, http.StatusOK, response.StatusCode)
		require.JSONEq(t, fmt.Sprintf(`{"pages":{%q:"still here"},"unavailable":[%q]}`, kept, lost), text)

		response, text = caller.send("GET", "/pages?name="+lost, "")
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
		require.NotContains(t, text, down, "callers see no details of the cluster")
		response, _ = caller.send("PUT", "/pages/"+lost, "text")
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
	})
}

func TestBadRequestsForPages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		caller := startInstance(t, cluster, settings{}).caller("10.0.0.1")
		require.Equal(t, http.StatusBadRequest, caller.status("GET", "/pages"))
		require.Equal(t, http.StatusBadRequest, caller.status("GET", "/pages?"+strings.Repeat("name=x&", maxPages+1)))
		response, _ := caller.send("PUT", "/pages/home", strings.Repeat("x", maxBody+1))
		require.Equal(t, http.StatusRequestEntityTooLarge, response.StatusCode)
	})
}

// pageOn returns the name of a page that is stored on a certain master. The function `wanted` selects this master by
// its address.
func pageOn(t *testing.T, cluster *clustertest.Cluster, wanted func(addr string) bool) string {
	for i := range 100 {
		name := fmt.Sprint("page", i)
		owner, err := cluster.Owner(t.Context(), hashtag.Slot(pageKey(name)))
		require.NoError(t, err)
		if wanted(owner) {
			return name
		}
	}
	require.FailNow(t, "no such page")
	return ""
}
