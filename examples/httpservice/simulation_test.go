//go:build integration

package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A requester sends a request to an instance.
type requester func(method, path, body string, cookies ...*http.Cookie) *httptest.ResponseRecorder

// simulatedInstance starts an instance.
func simulatedInstance(t *clustertest.Sim) requester {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
	client.AddHook(t.Hook())
	t.Cleanup(func() { _ = client.Close() })
	clustertest.WaitFor(t, "the cluster", func() bool { return client.Refresh(t.Context()) == nil }) // a process can start during a fault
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

func TestConfirmedChangesSurviveDyingAndPausingInstances(t *testing.T) {
	opts := clustertest.SimOptions{Runs: 10}
	if integration.Soak() {
		opts.Runs = 200
	}
	clustertest.Simulate(t, opts, func(t *clustertest.Sim) {
		healthy := simulatedInstance(t)
		cookies := healthy("POST", "/login", "user=ann").Result().Cookies()
		require.Equal(t, http.StatusNoContent, healthy("PUT", "/pages/home", "old").Code)
		// The killed lives of a process all go on at once when the run ends.
		var inCart, instances sync.Map
		var changed atomic.Bool
		t.Process("shop", func(t *clustertest.Sim) {
			send := simulatedInstance(t)
			instances.Store("shop", send)
			for _, item := range []string{"tea", "jam"} {
				send("GET", "/pages?name=home", "")
				if send("PUT", "/cart/"+item+"?count=1", "", cookies...).Code == http.StatusNoContent {
					inCart.Store(item, true)
				}
			}
		})
		t.Process("editor", func(t *clustertest.Sim) {
			send := simulatedInstance(t)
			instances.Store("editor", send)
			changed.Store(send("PUT", "/pages/home", "new").Code == http.StatusNoContent)
		})
		t.Settle()

		for name, instance := range instances.Range { // the last life of each
			send := instance.(requester)
			session := send("GET", "/session", "", cookies...)
			require.Equal(t, http.StatusOK, session.Code, name)
			for item := range inCart.Range {
				require.Contains(t, session.Body.String(), item, name)
			}
			if changed.Load() {
				require.Contains(t, send("GET", "/pages?name=home", "").Body.String(), "new", name)
			}
		}
	})
}
