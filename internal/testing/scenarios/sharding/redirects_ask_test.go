//go:build integration

package sharding_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// ASKING applies only to the next command on the connection, so no other command may come between
// ASKING and the redirected command. An ASK does not change the slot map.
func TestAskingAndCommandAreOneWrite(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		keys := []string{harness.KeyIn(slot, "a"), harness.KeyIn(slot, "b")}
		require.NoError(c.T, c.Client.MSet(ctx, keys[0], "a", keys[1], "b").Err())
		from, to := c.OpenSlot(slot, 2)
		before := c.Client.Stats()
		for _, key := range keys {
			require.NoError(c.T, c.Client.Append(ctx, key, "x").Err())
		}
		var a, b *redis.IntCmd
		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			a, b = p.Append(ctx, keys[0], "y"), p.Append(ctx, keys[1], "y")
			return nil
		})
		require.NoError(c.T, err)
		require.EqualValues(c.T, []int64{3, 3}, []int64{a.Val(), b.Val()})
		hops := c.Events.TakeRedirects()
		require.Len(c.T, hops, 3)
		for _, hop := range hops {
			require.True(c.T, hop.Ask)
			require.Equal(c.T, []string{from, to}, []string{hop.From, hop.To})
		}
		writes := c.Network.Written("\r\nasking\r\n")
		require.Len(c.T, writes, 3)
		for i, inWrite := range [][]string{{"append", keys[0]}, {"append", keys[1]}, {"multi", keys[0], keys[1], "exec"}} {
			for _, word := range inWrite {
				require.Contains(c.T, writes[i], strings.ToLower(word))
			}
		}
		require.Equal(c.T, before.Refreshes, c.Client.Stats().Refreshes)
		require.Equal(c.T, from, c.Client.SlotMap().Master(slot))
		require.Empty(c.T, c.Events.NewMasters(slot))
	})
}
