//go:build integration

package main

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestOnlyKeysWithThePrefixAreDeleted(t *testing.T) {
	cluster := clustertest.Start(t, clustertest.Config{})
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()
	pairs := []batch.Pair{{Key: "session"}, {Key: "old session:1"}, {Key: "sessions"}, {Key: "s*:1"}}
	for i := range 5000 {
		pairs = append(pairs, batch.Pair{Key: fmt.Sprint("session:", i)})
	}
	_, err := batch.MSet(t.Context(), client, pairs)
	require.NoError(t, err)

	deleted, err := deletePrefix(t.Context(), client, "s*:", 0)
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted, "the star is a part of the prefix")
	deleted, err = deletePrefix(t.Context(), client, "session:", 0)
	require.NoError(t, err)
	require.EqualValues(t, 5000, deleted)
	require.EqualValues(t, 3, client.DBSize(t.Context()).Val())
}
