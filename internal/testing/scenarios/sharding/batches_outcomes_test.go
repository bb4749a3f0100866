//go:build integration

package sharding_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestOnlyKeysOfABrokenConnectionAreUnknown(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		var pairs []batch.Pair
		for i := range 9 {
			pairs = append(pairs, batch.Pair{Key: harness.KeyOn(i%3, fmt.Sprint("unknown-", i%3, "-", i)), Value: "v"})
		}
		c.Network.CutBeforeReply("unknown-1")
		done, err := batch.MSet(ctx, c.Client, pairs)
		var partial *batch.PartialError
		require.ErrorAs(c.T, err, &partial)
		require.Len(c.T, partial.Failed, 3)
		require.EqualValues(c.T, 6, done.Count())
		require.False(c.T, slotmesh.SafeToRetry(err))
		for i, p := range pairs {
			require.Equal(c.T, "v", c.Value(p.Key), "each write has run")
			require.Len(c.T, c.Network.Written(p.Key), 1, "once")
			if i%3 == 1 {
				harness.RequireUnknown(c.T, done.Err(i))
				require.Equal(c.T, routing.Unknown, done.Outcome(i))
				continue
			}
			require.NoError(c.T, done.Err(i))
			require.Equal(c.T, routing.Done, done.Outcome(i))
		}
	})
}

// If a node is down, all its keys get an error, even the keys that do not exist.
// On a healthy node, a missing key is not an error.
func TestMissingKeysAreNotFailedKeys(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		var keys []string
		for i := range 30 {
			keys = append(keys, harness.KeyOn(i%3, fmt.Sprint("killed-", i)))
		}
		present := func(i int) bool { return i%5 != 0 }
		for i, key := range keys {
			if present(i) {
				require.NoError(c.T, c.Client.Set(ctx, key, key, 0).Err())
			}
		}
		values, err := batch.MGet(ctx, c.Client, keys)
		require.True(c.T, err == nil, "exactly nil")
		require.Len(c.T, values.Map(), 24)

		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = 2 })
		c.Discard()
		require.NoError(c.T, c.Kill(c.Masters()[1]))
		for _, strategy := range []batch.Strategy{batch.Serial, batch.Pipelined, batch.Parallel} {
			values, err := batch.MGet(ctx, client, keys, batch.WithStrategy(strategy))
			requireFailed(c.T, err, keys)
			for i, key := range keys {
				got, ok := values.At(i)
				if i%3 == 1 {
					require.False(c.T, ok)
					require.Error(c.T, values.Err(i), "%s, present or not, is not missing", key)
					require.Equal(c.T, routing.NotExecuted, values.Outcome(i))
					continue
				}
				require.NoError(c.T, values.Err(i))
				require.Equal(c.T, routing.Done, values.Outcome(i))
				require.Equal(c.T, present(i), ok)
				if ok {
					require.Equal(c.T, key, got)
				}
			}
		}
		got, err := client.MGet(ctx, keys...).Result()
		requireFailed(c.T, err, keys)
		require.Equal(c.T, []any{nil, nil, keys[2]}, got[:3])

		deleted, err := batch.Del(ctx, client, keys)
		requireFailed(c.T, err, keys)
		require.EqualValues(c.T, 16, deleted.Count())
	})
}

// requireFailed checks that err lists exactly the keys of the second node.
func requireFailed(t *testing.T, err error, keys []string) {
	t.Helper()
	var partial *batch.PartialError
	require.ErrorAs(t, err, &partial)
	require.Equal(t, len(keys), partial.Total)
	require.Len(t, partial.Failed, len(keys)/3)
	for n, failed := range partial.Failed {
		i := 3*n + 1
		require.Equal(t, i, failed.Index)
		require.Equal(t, keys[i], failed.Key)
		require.Equal(t, routing.NotExecuted, failed.Outcome)
		require.Error(t, failed.Err)
	}
}
