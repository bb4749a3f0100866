//go:build integration

package client_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// refreshPeriodically turns the periodic refresh of the slot map back on. It is on by default, but the harness turns
// it off.
func refreshPeriodically(o *slotmesh.Options) { o.RefreshInterval = 0 }

func TestCloseLeavesNoGoroutine(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		before := harness.Goroutines()
		client, ctx := c.Connect(c.Direct, refreshPeriodically), c.Context()
		c.RequireWorks(client)
		var callers sync.WaitGroup
		for i := range 32 {
			callers.Go(func() {
				for _, key := range harness.KeysOfMasters(client, 1) {
					client.Set(ctx, key, i, 0)
					client.Do(ctx, "blpop", key+"list", "0.001") // the method BLPop would round the timeout up to a second
				}
			})
		}
		callers.Wait()
		require.NoError(c.T, client.Refresh(ctx))
		require.NotEmpty(c.T, harness.Started(before, "slotmesh/slotmap."), "the test can see goroutines")
		require.NoError(c.T, client.Close())
		harness.RequireGone(c.T, before)
	})
}

func TestCloseEndsRunningCommands(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		before := harness.Goroutines()
		client, ctx := c.Connect(c.Direct, refreshPeriodically), c.Context()
		keys := harness.KeysOfMasters(client, 3)
		closed := make(chan error, 16)
		busy := make(chan struct{}, cap(closed))
		for i := range cap(closed) {
			go func() {
				for n := 0; ; n++ {
					var err error
					switch (i + n) % 3 {
					case 0:
						err = client.Incr(ctx, keys[n%len(keys)]).Err()
					case 1:
						_, err = batch.MGet(ctx, client, keys)
					default:
						err = client.BLPop(ctx, 0, fmt.Sprintf("%s:%s:%d:%d", keys[0], "none", i, n)).Err()
					}
					if err != nil {
						closed <- err
						return
					}
					select {
					case busy <- struct{}{}:
					default:
					}
				}
			}()
		}
		for range cap(busy) {
			<-busy
		}
		require.NoError(c.T, client.Close())
		for range cap(closed) {
			require.ErrorIs(c.T, <-closed, slotmesh.ErrClosed)
		}
		harness.RequireGone(c.T, before)
	})
}

// The router sends some pipelines in several steps. Drain must not end such a pipeline between two steps.
func TestDrainLetsAPipelineOfSeveralStepsFinish(t *testing.T) {
	key := harness.KeyOn(0, "n")
	for name, commands := range map[string][][]any{
		"WAIT": {{"incr", key}, {"wait", 0, 1}, {"incr", key}},
		"SCAN": {{"incr", key}, {"incr", key}, {"scan", 0}, {"scan", 0}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				c.SetLatency(10 * time.Millisecond)
				c.StartCall(func(ctx context.Context) error {
					pipe := c.Client.Pipeline()
					for _, args := range commands {
						pipe.Do(ctx, args...)
					}
					_, err := pipe.Exec(ctx)
					return err
				})
				require.NoError(c.T, c.Client.Drain(c.Context()))
				require.Equal(c.T, "2", c.Value(key))
			})
		})
	}
}
