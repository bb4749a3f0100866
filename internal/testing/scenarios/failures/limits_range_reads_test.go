//go:build integration

package failures_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// Replies that pile up at a node count as used memory, and make it evict keys.
func TestBurstOfRangeReadsIsMeasuredBeforeItIsSent(t *testing.T) {
	const callers, roundTrip = 500, 2 * time.Millisecond
	harness.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(roundTrip)
		burst := func(read func(key string) error) time.Duration {
			var all sync.WaitGroup
			began := time.Now()
			for i := range callers {
				all.Go(func() { assert.NoError(c.T, read(harness.KeyOn(0, fmt.Sprint(i)))) })
			}
			all.Wait()
			return time.Since(began)
		}
		for range 5 {
			burst(func(key string) error { return c.Client.Exists(c.Context(), key).Err() })
		}
		sent, first := c.CountRequests(clustertest.Selector{Command: "hgetall"}), make(chan int, callers)
		readAll := func(key string) error {
			err := c.Client.HGetAll(c.Context(), key).Err()
			first <- sent.Hits()
			return err
		}
		require.LessOrEqual(c.T, burst(readAll), 6*roundTrip)
		require.LessOrEqual(c.T, <-first, callers/4, "so many were sent before one was measured")

		first = make(chan int, callers)
		require.LessOrEqual(c.T, burst(readAll), 2*roundTrip, "small replies have earned the full window")
	})
}
