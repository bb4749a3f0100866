//go:build integration

package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

func TestOnlyMarkedWritesAreRepeatedAfterALostReply(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, cluster *clustertest.Cluster) {
		client := cluster.Client(t)
		s := newService(client, settings{deadline: time.Second, limit: 100}, slog.New(slog.DiscardHandler))
		loseReply := func(command string, handle handlerFunc) (status int) {
			cluster.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Kind: clustertest.ResetReply})
			w := httptest.NewRecorder()
			s.limited(handle).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil))
			return w.Code
		}

		require.Equal(t, http.StatusNoContent, loseReply("set", s.putPage))

		countVisit := func(_ http.ResponseWriter, r *http.Request) error {
			return client.IncrBy(r.Context(), "visits", 1).Err()
		}
		require.GreaterOrEqual(t, loseReply("incrby", countVisit), http.StatusInternalServerError)
		require.Equal(t, "1", client.Get(t.Context(), "visits").Val())
	})
}
