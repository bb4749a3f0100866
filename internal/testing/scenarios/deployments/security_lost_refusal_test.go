//go:build integration

package deployments_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestScanWithoutInfoSurvivesALostRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := clustertest.Start(t, clustertest.Config{
			InMemory: true, Standalone: true, Users: map[string]string{"app": "on >secret ~* +@all -info"},
		})
		client := server.Client(t, func(o *slotmesh.Options) { o.Username, o.Password = "app", "secret" })
		require.NoError(t, client.Set(t.Context(), "k", "v", 0).Err())
		lost := server.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "info"}, Kind: clustertest.ResetReply})
		keys, _, err := client.Scan(t.Context(), 0, "", 0).Result()
		require.NoError(t, err)
		require.Equal(t, []string{"k"}, keys)
		require.Equal(t, 1, lost.Hits())
	})
}
