//go:build integration

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestBatchReachesOthersWhileOneDialHangs(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Network.HangDials(c.Masters()[0])
		keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "c")}
		values, err := batch.MGet(c.Within(time.Second), c.Client, keys)
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		require.Error(c.T, values.Err(0))
		require.NotEqual(c.T, routing.NotExecuted, values.Outcome(1), "it was sent")
		require.NotEqual(c.T, routing.NotExecuted, values.Outcome(2), "it was sent")
	})
}

func TestDialTimeoutBoundsACustomDialer(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(harness.NoRetries, func(o *slotmesh.Options) { o.DialTimeout, o.Breaker.SuspectAfter = time.Second, -1 })
		c.Network.HangDials(c.Masters()[1])
		start := time.Now()
		require.ErrorIs(c.T, client.Get(c.T.Context(), harness.KeyOn(1, "missing")).Err(), context.DeadlineExceeded)
		require.Equal(c.T, time.Second, time.Since(start))
	})
}
