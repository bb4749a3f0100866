package ecosystem

import (
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

// SetError also hits the check of the replies, and the login of a new connection.
func TestErrorOfMiniredisReachesItsCaller(t *testing.T) {
	for _, password := range []string{"", "secret"} {
		server := miniredis.RunT(t)
		server.RequireAuth(password)
		client := slotmesh.NewClient(&redis.Options{Addr: server.Addr(), Password: password})
		defer client.Close()
		for range 2 {
			require.NoError(t, client.Set(t.Context(), "k", 1, 0).Err())
			server.SetError("boom")
			require.EqualError(t, client.Set(t.Context(), "k", 2, 0).Err(), "boom")
			server.SetError("")
		}
	}
}
