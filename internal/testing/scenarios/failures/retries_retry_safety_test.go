//go:build integration

package failures_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestWriteIsNeverRepeatedAfterBrokenConnection(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		for way, increment := range harness.Increments {
			key := harness.KeyIn(slot, "broken-"+way)
			c.Network.CutBeforeReply("broken-" + way)
			harness.RequireUnknown(c.T, increment(ctx, c.Client, key))
			require.Len(c.T, c.Network.Written("broken-"+way), 1, way)
			require.Equal(c.T, "1", c.Value(key), way)
			require.NoError(c.T, increment(ctx, c.Client, key), "on a new connection")
			require.Equal(c.T, "2", c.Value(key), way)
		}
		require.Empty(c.T, c.Events.TakeRetries())
	})
}

func TestWriteIsNeverRepeatedHoweverItsConnectionBreaks(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		for kind, want := range map[clustertest.FaultKind]string{
			clustertest.Reset: "", clustertest.ResetReply: "1", clustertest.Drop: "", clustertest.DropReply: "1", clustertest.Garbage: "1",
		} {
			for way, increment := range harness.Increments {
				key := harness.KeyIn(slot, fmt.Sprint(way, kind))
				require.Equal(c.T, redis.Nil, c.Client.Get(c.Context(), key).Err(), "so that there is a connection")
				command := map[string]string{"eval": "eval", "transaction": "exec"}[way]
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: cmp.Or(command, "incr")}, Kind: kind})
				harness.RequireUnknown(c.T, increment(c.Context(), c.Client, key))
				require.Equal(c.T, want, c.Value(key), "%s, fault %d", way, kind)
			}
		}
		require.Empty(c.T, c.Events.TakeRetries())
	})
}

func TestUnknownWriteMayRunLater(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		key := harness.KeyIn(slot, "n")
		held := c.Faults.Hold(clustertest.Selector{Command: "incr"})
		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		err := c.Client.Incr(ctx, key).Err()
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		harness.RequireUnknown(c.T, err)
		require.Equal(c.T, "", c.Value(key))
		held.Release()
		c.Eventually("the write runs", func() bool { return c.Value(key) == "1" })
	})
}

func TestReadsAndIdempotentWritesAreRepeated(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		key := harness.KeyIn(slot, "again")
		require.NoError(c.T, c.Client.Set(ctx, key, 1, 0).Err())
		c.Network.CutBeforeReply("again")
		require.Equal(c.T, "1", c.Client.Get(ctx, key).Val())
		c.Network.CutBeforeReply("again")
		require.Equal(c.T, []any{"1"}, c.Client.MGet(ctx, key).Val())
		require.Len(c.T, c.Events.TakeRetries(), 2)
		c.Network.CutBeforeReply("again")
		require.EqualValues(c.T, 3, c.Client.Incr(slotmesh.Idempotent(ctx), key).Val(), "it ran twice")
		require.Len(c.T, c.Events.TakeRetries(), 1)
	})
}

// If a dial fails, the command certainly did not run.
func TestCommandIsRepeatedAfterAFailedDial(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		addr, _, _ := c.OwnerAndOthers(slot)
		for way, increment := range harness.Increments {
			client := c.Connect()
			c.Network.Refuse(addr, 3)
			require.NoError(c.T, increment(ctx, client, harness.KeyIn(slot, way)), way)
			c.Network.Refuse(addr, 0)
			require.Equal(c.T, "1", c.Value(harness.KeyIn(slot, way)))
			met := c.Events.TakeRetries()
			require.NotEmpty(c.T, met)
			require.Equal(c.T, routing.FaultDial, met[0].Fault)
			for _, r := range met {
				require.Contains(c.T, []routing.Fault{routing.FaultDial, routing.FaultNodeDown}, r.Fault)
			}
		}
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = 2 })
		c.Network.Refuse(addr, 1000)
		err := client.Incr(ctx, harness.KeyIn(slot, "never")).Err()
		var failed *slotmesh.Error
		require.ErrorAs(c.T, err, &failed)
		require.Equal(c.T, routing.NotExecuted, failed.Outcome)
		require.True(c.T, slotmesh.SafeToRetry(err))
	})
}

func TestTransactionIsRepeatedIfExecWasNotSent(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		ctx := c.Context()
		counter := harness.KeyIn(slot, "unwritten")
		c.Network.CutWithinRequest("multi")
		var n *redis.IntCmd
		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			n = p.Incr(ctx, counter)
			p.Set(ctx, harness.KeyIn(slot, "large"), strings.Repeat("x", 800_000), 0) // large enough to need several writes
			return nil
		})
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, n.Val())
		require.Equal(c.T, "1", c.Value(counter))
		require.Len(c.T, c.Network.Written("multi"), 2, "it broke, and was sent again")
		require.Len(c.T, c.Events.TakeRetries(), 1)
	})
}
