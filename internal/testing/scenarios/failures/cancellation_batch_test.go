//go:build integration

package failures_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A serial batch visits the nodes one after the other. If the batch is cancelled halfway, it keeps the replies of
// the nodes that it has visited. The remaining nodes have received nothing.
func TestCancelledSerialBatchKnowsEachKey(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		c.OpenConnections(c.Client)
		pause(c, 1)
		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		keys := []string{harness.KeyOn(0, "0"), harness.KeyOn(1, "0"), harness.KeyOn(2, "0")}
		start := time.Now()
		values, err := batch.MGet(ctx, c.Client, keys, batch.WithStrategy(batch.Pipelined))
		require.Equal(c.T, time.Second, time.Since(start))
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		require.Equal(c.T, map[string]string{keys[0]: keys[0]}, values.Map())
		harness.RequireOutcome(c.T, values.Err(1), context.DeadlineExceeded, routing.Unknown)
		harness.RequireOutcome(c.T, values.Err(2), context.DeadlineExceeded, routing.NotExecuted)
	})
}

// If the context of a batch ends before all nodes have replied, the batch must keep the replies that it has already
// received.
func TestCancelledBatchKeepsReplies(t *testing.T) {
	keys := []string{harness.KeyOn(1, "0"), harness.KeyOn(0, "0"), harness.KeyOn(2, "0")}
	want := map[string]string{keys[0]: keys[0], keys[2]: keys[2]}
	// firstBatch creates a client, pauses one master, and runs the client's first batch. It returns the values that
	// the batch has read.
	firstBatch := func(c *harness.Cluster) map[string]string {
		client := c.Connect(c.Direct)
		for _, key := range keys {
			require.NoError(c.T, client.Set(c.T.Context(), key, key, 0).Err())
		}
		defer c.PauseNodes(c.Masters()[0])()
		values, err := batch.MGet(c.Within(40*time.Millisecond), client, keys)
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		return values.Map()
	}
	t.Run("sockets", func(t *testing.T) {
		integration.Require(t) // has a bound on real time
		harness.Sockets(t, func(c *harness.Cluster) {
			var got map[string]string
			for try := 0; try < 5 && len(got) < len(want); try++ { // on a busy machine, the replies may miss the deadline
				got = firstBatch(c)
			}
			require.Equal(c.T, want, got)
		})
	})
	t.Run("without sockets", func(t *testing.T) {
		harness.Embedded(t, func(c *harness.Cluster) { require.Equal(c.T, want, firstBatch(c)) })
	})
}
