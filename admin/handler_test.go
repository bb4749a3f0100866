//go:build integration

package admin_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

func request(h http.Handler, method, name string, header ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/debug/cluster/"+name, nil)
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}
	h.ServeHTTP(w, r)
	return w
}

func TestViewersShareOneSurvey(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		h := admin.Handler(b.Admin, admin.HandlerOptions{Client: b.Client()})
		require.Contains(b, request(h, "GET", "").Body.String(), "page.js")
		first := request(h, "GET", "state").Body.String()
		require.Contains(b, first, `"stale_slots":0`)
		b.Apply(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(3), keyByKey))
		b.Open(5, b.Masters[0], b.Masters[1])
		require.Equal(b, first, request(h, "GET", "state").Body.String())
		time.Sleep(2 * time.Second)
		require.Regexp(b, `"moves":\[\{"text":"slot 5".*"stale_slots":3`, request(h, "GET", "state").Body.String())
	})
}

func TestPageChangesOnlyWhatItsViewerHasSeen(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Open(5, b.Masters[0], b.Masters[1])
		require.Equal(b, http.StatusForbidden, request(admin.Handler(b.Admin, admin.HandlerOptions{}), "POST", "plan?operation=fix").Code)

		h := admin.Handler(b.Admin, admin.HandlerOptions{AllowChanges: true})
		var plan struct{ ID string }
		require.NoError(b, json.NewDecoder(request(h, "POST", "plan?operation=fix").Body).Decode(&plan))
		run := "run?id=" + plan.ID
		require.Equal(b, http.StatusNotFound, request(h, "GET", run).Code)
		require.Equal(b, http.StatusForbidden, request(h, "POST", run, "Sec-Fetch-Site", "cross-site").Code)
		require.Equal(b, http.StatusConflict, request(h, "POST", "run").Code)
		require.True(b, testbed.Finds(b.Health(), "open-slot"))
		require.Equal(b, http.StatusOK, request(h, "POST", run).Code)
		b.RequireSettled()
	})
}
