//go:build integration

package client_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// fillRunQueue leaves the process one CPU, and starts goroutines that compute for 1 ms at a time. So a goroutine
// that a reply has woken waits for n milliseconds, whereas timers fire on time.
func fillRunQueue(n int) (stop func()) {
	cpus := runtime.GOMAXPROCS(1)
	var stopped atomic.Bool
	var computing sync.WaitGroup
	for range n {
		computing.Go(func() {
			for !stopped.Load() {
				for start := time.Now(); time.Since(start) < time.Millisecond; {
				}
				runtime.Gosched()
			}
		})
	}
	return func() {
		stopped.Store(true)
		computing.Wait()
		runtime.GOMAXPROCS(cpus)
	}
}

// The tests of this file need real servers, because embedded nodes would wait in the same run queue.
func TestBusyClientDoesNotBlameItsNodes(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		client, events := c.Watch(c.Direct, func(o *slotmesh.Options) { o.Retry.MaxRetries = -1 })
		defer fillRunQueue(250)()
		var callers sync.WaitGroup
		for _, key := range harness.KeysOfMasters(client, 3) {
			callers.Go(func() { assert.NoError(c.T, client.Incr(c.Context(), key).Err()) })
		}
		callers.Wait()
		require.Empty(c.T, events.Of(harness.Suspect, harness.Down, harness.BreakerOpened))
	})
}

func TestManyWatchesOfABusyClientSucceed(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		client, events := c.Watch(c.Direct)
		defer fillRunQueue(10)()
		var callers sync.WaitGroup
		for i := range 300 {
			callers.Go(func() {
				ctx, key := c.Context(), fmt.Sprint("watched", i)
				for range 5 {
					assert.NoError(c.T, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Exists(ctx, key).Err() }, key))
				}
			})
		}
		callers.Wait()
		require.Empty(c.T, events.Of(harness.Suspect, harness.Down, harness.BreakerOpened))
	})
}
