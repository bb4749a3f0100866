//go:build integration

package client_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestFailedCallWithManyKeysHasOneShape(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, a := c.T, slotmesh.WithMaxWait(c.Context(), 0), harness.KeyOn(0, "a")
		c.Network.Refuse(c.Masters()[0], 1<<30)
		require.NoError(t, c.Faults.Pause(c.Masters()[0]))
		for _, keys := range [][]string{{a}, {a, harness.KeyOn(0, "b")}, {a, harness.KeyIn(1, "b")}} {
			alone, p := c.Client.MGet(ctx, keys...), c.Client.Pipeline()
			queued := p.MGet(ctx, keys...)
			p.Get(ctx, harness.KeyOn(1, "a"))
			_, ofPipeline := p.Exec(ctx)
			require.Equal(t, make([]any, len(keys)), alone.Val())
			require.Equal(t, make([]any, len(keys)), queued.Val())
			for _, err := range []error{alone.Err(), queued.Err(), ofPipeline, c.Client.Del(ctx, keys...).Err()} {
				var partial *batch.PartialError
				require.ErrorAs(t, err, &partial, keys)
				require.ErrorAs(t, err, new(*slotmesh.Error))
				require.Len(t, partial.Failed, len(keys))
				for i, failed := range partial.Failed {
					require.Equal(t, keys[i], failed.Key)
					require.Equal(t, i, failed.Index)
					require.Equal(t, routing.OutcomeOf(failed.Err), failed.Outcome)
				}
			}
		}
	})
}

func TestFailedMGetOfOneSlotKeepsItsTypeOfError(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Command: "mget"}, "ERR refused")
		values, err := c.Client.MGet(c.Context(), "a").Result()
		require.Empty(c.T, values)
		require.Implements(c.T, (*redis.Error)(nil), err)

		require.NoError(c.T, c.Client.Close())
		err = c.Client.MGet(c.Context(), "a").Err()
		require.IsType(c.T, new(slotmesh.Error), err)
		require.ErrorIs(c.T, err, slotmesh.ErrClosed)
		require.Equal(c.T, routing.NotExecuted, routing.OutcomeOf(err))
	})
}

func TestCrossSlotErrorNamesItsRemedy(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, p := c.Context(), c.Client.TxPipeline()
		p.Incr(ctx, "a")
		p.Incr(ctx, "b")
		_, ofTransaction := p.Exec(ctx)
		for _, err := range []error{ofTransaction, c.Client.Rename(ctx, "a", "b").Err()} {
			require.ErrorIs(c.T, err, slotmesh.ErrCrossSlot)
			require.Regexp(c.T, "hash tag.*Pipeline", err.Error())
		}
	})
}
