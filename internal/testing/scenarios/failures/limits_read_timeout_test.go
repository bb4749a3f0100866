//go:build integration

package failures_test

import (
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func shortReadTimeout(o *slotmesh.Options) { o.ReadTimeout = 50 * time.Millisecond }

func TestBlockThatEndsLateIsNoReadTimeout(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Network.Intercept(func(_ string, args []string) string {
			if args[0] != "blpop" {
				return ""
			}
			time.Sleep(1100 * time.Millisecond)
			return "_\r\n"
		})
		require.Equal(c.T, redis.Nil, c.Connect(shortReadTimeout).BLPop(c.Context(), time.Second, "list").Err())
	})
}

func TestBlockOnARealNodeIsNoReadTimeout(t *testing.T) {
	integration.RequireSoak(t) // needs fast replies from real servers
	harness.Real(t, func(c *harness.Cluster) {
		client := c.Connect(shortReadTimeout)
		for range 5 {
			require.Equal(c.T, redis.Nil, client.BLPop(c.Context(), time.Second, "list").Err())
		}
	})
}

// The callers keep the CPU busy, so a goroutine may wait for the CPU for longer than the read timeout.
// This delay must not make a read time out.
func TestHundredThousandReadsAtOnceHaveNoReadTimeout(t *testing.T) {
	integration.RequireSoak(t) // needs fast replies from real servers
	harness.Real(t, func(c *harness.Cluster) {
		c.Fill()
		client, events := c.WatchConnected(c.Direct, func(o *slotmesh.Options) {
			o.ReadTimeout, o.WriteTimeout = 250*time.Millisecond, 5*time.Second
		})
		ctx, start, errs := c.Context(), make(chan struct{}), make([]error, 100_000)
		var callers sync.WaitGroup
		for i := range errs {
			callers.Go(func() {
				<-start
				for begun := time.Now(); time.Since(begun) < 20*time.Microsecond; {
				}
				errs[i] = client.Get(ctx, harness.KeyOn(i%3, "0")).Err()
			})
		}
		close(start)
		callers.Wait()
		for _, err := range errs {
			require.NoError(c.T, err)
		}
		for _, retry := range events.TakeRetries() {
			require.NotErrorIs(c.T, retry.Err, os.ErrDeadlineExceeded)
		}
	})
}
