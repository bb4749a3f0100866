//go:build integration

package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// simulatedInstance starts an instance, and returns a function that sends it a request.
func simulatedInstance(t *clustertest.Sim) func(method, path, body string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
	t.Cleanup(func() { _ = client.Close() })
	require.NoError(t, client.Refresh(t.Context()))
	s := newService(client, settings{deadline: time.Second, limit: 100}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	subscription := s.pages.subscribe(t.Context())
	t.Cleanup(func() { _ = subscription.Close() })
	go s.pages.invalidate(subscription)
	handler := s.handler()
	return func(method, path, body string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, cookie := range cookies {
			r.AddCookie(cookie)
		}
		handler.ServeHTTP(w, r)
		assert.NotEqual(t, http.StatusInternalServerError, w.Code, "a fault of the cluster is no error of the service")
		return w
	}
}

func TestConfirmedChangesSurviveAllFaults(t *testing.T) {
	opts := clustertest.SimOptions{Runs: 20}
	if integration.Soak() {
		opts.Runs = 500
	}
	clustertest.Simulate(t, opts, func(t *clustertest.Sim) {
		first, second := simulatedInstance(t), simulatedInstance(t)
		cookies := first("POST", "/login", "user=ann").Result().Cookies()
		require.Equal(t, http.StatusNoContent, first("PUT", "/pages/home", "old").Code)
		var inCart []string
		var changed bool
		t.Go(func() {
			for _, item := range []string{"tea", "jam", "ham"} {
				if second("PUT", "/cart/"+item+"?count=1", "", cookies...).Code == http.StatusNoContent {
					inCart = append(inCart, item)
				}
			}
		})
		t.Go(func() { changed = first("PUT", "/pages/home", "new").Code == http.StatusNoContent })
		t.Go(func() { second("GET", "/pages?name=home", "") })
		t.Settle()

		session := first("GET", "/session", "", cookies...)
		require.Equal(t, http.StatusOK, session.Code)
		for _, item := range inCart {
			require.Contains(t, session.Body.String(), item)
		}
		if changed {
			require.Contains(t, second("GET", "/pages?name=home", "").Body.String(), "new")
		}
	})
}
