//go:build integration

package failures_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestDeadlineBoundsAllAttemptsTogether(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		c.Unserve(slot)
		client := c.Connect(harness.RetryForever, func(o *slotmesh.Options) { o.Retry.MaxBackoff = 8 * time.Millisecond })
		deadline := 2*patience + c.Tolerance() // a busy machine needs extra time to make enough retries
		start := time.Now()
		err := client.Incr(c.Within(deadline), harness.KeyIn(slot, "n")).Err()
		require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
		require.LessOrEqual(c.T, time.Since(start), deadline+c.Tolerance())
		require.GreaterOrEqual(c.T, time.Since(start), deadline/2, "the time was used")
		require.Greater(c.T, len(c.Events.TakeRetries()), 3)
	})
}

func TestDeadlineBoundsAllRedirectsTogether(t *testing.T) {
	harness.Config{Client: harness.NoWriteGrace}.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		a, b, _ := c.OwnerAndOthers(slot)
		c.MakeBelieve(slot, map[string]string{a: b, b: a})
		for i, addr := range c.Masters() {
			require.Equal(c.T, redis.Nil, c.Client.Get(c.Context(), harness.KeyOn(i, "warm")).Err())
			require.NoError(c.T, c.Faults.Latency(addr, patience*2/5))
		}
		requireEnds(c, routing.Unknown, incrementing(c.Client, harness.KeyIn(slot, "n")), nil)
		require.Len(c.T, c.Events.TakeRedirects(), 4, "two for each call, whose third attempt has no reply in time")
	})
}
