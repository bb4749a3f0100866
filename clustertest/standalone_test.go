//go:build integration

package clustertest_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func inDatabase(db int) func(*slotmesh.Options) { return func(o *slotmesh.Options) { o.DB = db } }

func TestStandaloneKeepsAllDatabasesThroughFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := clustertest.Start(t, clustertest.Config{
			Standalone: true, Replicas: 1, InMemory: true, Parameters: map[string]string{"databases": "32"},
		})
		first, second := c.Addrs()[0], c.Addrs()[1]
		client := c.Client(t, inDatabase(31))
		require.NoError(t, client.MSetNX(ctx, "a", 1, "b", 2).Err())
		require.NoError(t, client.Expire(ctx, "b", time.Hour).Err())

		require.NoError(t, c.Promote(ctx, second))
		require.NoError(t, c.Restart(ctx, first)) // it must copy the databases
		require.NoError(t, c.Kill(second))
		require.NoError(t, c.Promote(ctx, first))
		require.NoError(t, c.WaitReady(ctx))
		client = c.Client(t, inDatabase(31))
		require.Equal(t, []any{"1", "2"}, client.MGet(ctx, "a", "b").Val())
		time.Sleep(time.Hour)
		require.Equal(t, []string{"a"}, client.Keys(ctx, "*").Val())
		require.ErrorIs(t, c.Client(t).Get(ctx, "a").Err(), redis.Nil)
	})
}

func TestFormerStandaloneMasterRefusesQueuedWrites(t *testing.T) {
	ctx := t.Context()
	c := clustertest.Start(t, clustertest.Config{Standalone: true, Replicas: 1})
	client := redis.NewClient(&redis.Options{Addr: c.Addrs()[0]})
	defer client.Close()
	conn := client.Conn()
	defer conn.Close()
	require.NoError(t, conn.Do(ctx, "multi").Err())
	require.NoError(t, conn.Do(ctx, "set", "k", "v").Err())
	require.NoError(t, c.Promote(ctx, c.Addrs()[1]))
	require.ErrorContains(t, conn.Do(ctx, "exec").Err(), "EXECABORT Transaction discarded because of: READONLY")
}

func TestStandaloneEvictsFromAllDatabases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := clustertest.Start(t, clustertest.Config{InMemory: true, Parameters: map[string]string{
			"cluster-enabled": "no", "maxmemory": "2mb", "maxmemory-policy": "allkeys-lru",
		}})
		older, newer, large := c.Client(t, inDatabase(2)), c.Client(t, inDatabase(1)), strings.Repeat("x", 600<<10)
		require.NoError(t, older.Set(ctx, "k", large, 0).Err())
		time.Sleep(time.Second)
		require.NoError(t, newer.Set(ctx, "k", large, 0).Err())
		require.EqualValues(t, 1, newer.Exists(ctx, "k").Val())
		require.ErrorIs(t, older.Get(ctx, "k").Err(), redis.Nil)
	})
}

func TestStandaloneRefusesWhatNeedsClusterMode(t *testing.T) {
	for want, cfg := range map[string]clustertest.Config{
		"Sentinels is -1": {Sentinels: -1},
		"last port":       {Sentinels: 3, Port: 65533},
		"3 masters":       {Standalone: true, Masters: 3},
		"remove Elect":    {Standalone: true, Elect: true},
		"OneEndpoint":     {Standalone: true, Managed: clustertest.OneEndpoint},
		"databases":       {Standalone: true, Parameters: map[string]string{"databases": "0"}},
	} {
		_, err := clustertest.New(cfg)
		require.ErrorContains(t, err, want)
	}
}
