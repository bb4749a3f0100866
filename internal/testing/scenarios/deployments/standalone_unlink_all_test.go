//go:build integration

package deployments_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// The replica lacks the keys, so a scan there would find nothing to delete.
func TestUnlinkAllWithoutSlotsDeletesTheKeysOfTheMaster(t *testing.T) {
	integration.RequireEmbedded(t)
	for name, cfg := range map[string]clustertest.Config{"standalone": {Standalone: true}, "Sentinel": {Sentinels: 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.Replicas, cfg.InMemory = 1, true
				ctx, servers := t.Context(), clustertest.Start(t, cfg)
				client := servers.Client(t, func(o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica })
				require.NoError(t, client.Set(ctx, "new", "v", 0).Err())
				time.Sleep(time.Second)
				require.NoError(t, servers.Cut(servers.Addrs()[0], servers.Addrs()[1]))
				for i := range 200 {
					require.NoError(t, client.Set(ctx, fmt.Sprint("old:", i), "v", 0).Err())
				}
				servers.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "unlink"}, Kind: clustertest.Reset})
				n, err := client.UnlinkAll(ctx, "old:*", slotmesh.WithScanCount(30))
				require.NoError(t, err)
				require.EqualValues(t, 200, n)
				require.Equal(t, []string{"new"}, client.Keys(slotmesh.WithReadFrom(ctx, slotmesh.ReadMaster), "*").Val())
			})
		})
	}
}
