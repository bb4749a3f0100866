//go:build integration

package target

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestParametersAreAddedToTheDefaultsOfTheConstructor(t *testing.T) {
	servers, err := Parse("127.0.0.1:1,redis://127.0.0.1:2/3?max_wait=7&pool_timeout=2&conn_max_lifetime_jitter=5ms&pool_size=9")
	require.NoError(t, err)
	adjust := func(o *slotmesh.Options) {
		require.Equal(t, 100*time.Millisecond, o.WriteGrace)
		require.Equal(t, 7*time.Second, o.Retry.MaxWait)
		require.Equal(t, 9, o.Limits.Watching)
	}
	client := slotmesh.NewWith(&servers, adjust)
	require.Equal(t, []string{"127.0.0.1:1", "127.0.0.1:2"}, client.Options().Addrs)
	require.Equal(t, 3, client.DB())
	require.Equal(t, 2*time.Second, client.Options().PoolTimeout)
	require.Equal(t, 5*time.Millisecond, client.Options().ConnMaxLifetimeJitter)
	require.NoError(t, client.Close())
}

func TestConnectReportsAMistakeAtOnce(t *testing.T) {
	cluster, plain := clustertest.Config{}, clustertest.Config{Standalone: true}
	for name, tc := range map[string]struct {
		config     clustertest.Config
		list, want string
	}{
		"cluster":                 {cluster, "redis://:pw@ADDR", ""},
		"plain":                   {plain, "redis://:pw@ADDR/1?standalone=true", ""},
		"one shard as plain":      {clustertest.Config{Masters: 1}, "redis://:pw@ADDR?standalone=true", ""},
		"Sentinel":                {clustertest.Config{Sentinels: 1}, "redis://:pw@ADDR?master_name=mymaster&password=pw", ""},
		"no address":              {cluster, ",", "Addrs"},
		"one malformed address":   {cluster, "ADDR,7000", "7000"},
		"wrong address":           {cluster, "127.0.0.1:1", "refused"},
		"wrong password":          {cluster, "redis://:other@ADDR", "WRONGPASS"},
		"wrong address of plain":  {plain, "redis://127.0.0.1:1?standalone=true", "refused"},
		"wrong password of plain": {plain, "redis://:other@ADDR?standalone=true", "WRONGPASS"},
		"cluster as plain":        {cluster, "redis://:pw@ADDR?standalone=true", "is a node of a cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc.config.InMemory, tc.config.Password = true, "pw"
				c := clustertest.Start(t, tc.config)
				addr := c.Addrs()[0]
				if tc.config.Sentinels > 0 {
					addr = c.Sentinels()[0]
				}
				servers, err := Parse(strings.ReplaceAll(tc.list, "ADDR", addr))
				require.NoError(t, err)
				servers.Dialer = c.Dialer
				client := slotmesh.NewWith(&servers, nil)
				defer client.Close()

				start := time.Now()
				err = Connect(t.Context(), client, servers)
				if tc.want == "" {
					require.NoError(t, err)
					require.NoError(t, client.Set(t.Context(), "key", "value", 0).Err())
					return
				}
				require.ErrorContains(t, err, tc.want)
				require.Less(t, time.Since(start), 100*time.Millisecond)
			})
		})
	}
}
