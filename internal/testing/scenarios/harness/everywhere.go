//go:build integration

package harness

import (
	"fmt"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// KeysOfMasters returns n keys for each master in the slot map of the client. It also works after
// slots have moved.
func KeysOfMasters(client *slotmesh.Client, n int) (keys []string) {
	for _, shard := range client.SlotMap().Shards() {
		for i := range n {
			keys = append(keys, KeyIn(shard.Ranges[0].First, fmt.Sprint("master:", i)))
		}
	}
	return keys
}

// RequireWorks checks that the client can write and read on all masters, with single commands and
// with batches.
func (c *Cluster) RequireWorks(client *slotmesh.Client) {
	c.T.Helper()
	ctx, keys := c.Context(), KeysOfMasters(client, 2)
	pairs := make([]any, 0, 2*len(keys))
	for _, key := range keys {
		pairs = append(pairs, key, 1)
	}
	require.NoError(c.T, client.MSet(ctx, pairs...).Err())
	for _, key := range keys {
		require.EqualValues(c.T, 2, client.Incr(ctx, key).Val(), key)
	}
	values, err := batch.MGet(ctx, client, keys)
	require.NoError(c.T, err)
	require.Len(c.T, values.Map(), len(keys))
}
