package doccheck_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	slotmeshotel "github.com/slotmesh/slotmesh/otel"
)

// metricsMux calls serveMetrics only once, because that function changes global state.
var metricsMux = sync.OnceValues(func() (*http.ServeMux, error) {
	mux := http.NewServeMux()
	return mux, serveMetrics(mux)
})

func TestQueriesForPrometheusUseNamesThatAreServed(t *testing.T) {
	mux, err := metricsMux()
	require.NoError(t, err)
	ctx, client := t.Context(), clustertest.Start(t, clustertest.Config{}).Client(t)
	metrics, err := slotmeshotel.InstrumentMetrics(client, slotmeshotel.MetricsOptions{})
	require.NoError(t, err)
	defer metrics.Unregister()
	require.NoError(t, client.RPush(ctx, "jobs", "mail").Err())
	require.ErrorContains(t, client.Get(ctx, "jobs").Err(), "WRONGTYPE")
	require.NoError(t, client.BLPop(ctx, 0, "jobs").Err())

	served := httptest.NewRecorder()
	mux.ServeHTTP(served, httptest.NewRequest("GET", "/metrics", nil))
	page, err := os.ReadFile("../../../docs/guide/observability.md")
	require.NoError(t, err)
	names := regexp.MustCompile(`\b(slotmesh|db|error)_\w+`).FindAllString(string(page), -1)
	require.NotEmpty(t, names)
	for _, name := range names {
		require.Regexp(t, `\b`+name+`[{=]`, served.Body.String())
	}
}
