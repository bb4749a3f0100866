//go:build integration

package sharding_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestDatabaseOfUniversalOptionsIsRefusedForACluster(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(c.T, c.Client.Set(c.Context(), "k", "kept", 0).Err())
		for _, o := range []redis.UniversalOptions{
			{Addrs: c.Masters()},
			{Addrs: c.Masters()[:1], IsClusterMode: true},
			{Addrs: []string{c.Masters()[0] + "," + c.Masters()[1]}},
			{Addrs: c.Masters()[:1]},
		} {
			o.DB, o.Dialer = 3, c.Dialer
			client := slotmesh.NewUniversalClient(&o)
			require.ErrorContains(c.T, client.FlushDB(c.Context()).Err(), "database 0")
			require.NoError(c.T, client.Close())
		}
		require.Equal(c.T, "kept", c.Value("k"))
	})
}
