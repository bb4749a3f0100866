//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The auto-pipeliner of go-redis collects the commands of many callers into pipelines.
func TestAutoPipelinesReachAllSlots(t *testing.T) {
	for name, start := range map[string]func(*slotmesh.Client) (*redis.AutoPipeliner, error){
		"AutoPipeline":      (*slotmesh.Client).AutoPipeline,
		"AsyncAutoPipeline": (*slotmesh.Client).AsyncAutoPipeline,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				client, ctx := c.Connect(c.Direct, harness.NoRetries), c.Context()
				keys := harness.KeysOfMasters(client, 30)
				ap, err := start(client)
				require.NoError(c.T, err)
				// The auto-pipeliner ignores contexts, so nothing can interrupt it if it hangs.
				// Run it in a goroutine, so that the test can always end.
				done := make(chan error, 1)
				go func() { done <- incrementAll(ctx, ap, keys) }()
				select {
				case err := <-done:
					require.NoError(c.T, err)
				case <-time.After(harness.Timeout / 6):
					c.T.Fatal("the auto-pipeliner hangs")
				}
				for _, key := range keys {
					require.Equal(c.T, "5", client.Get(ctx, key).Val(), key)
				}
				require.NoError(c.T, ap.Close())
			})
		})
	}
}

// incrementAll increments each key five times, and then reads all keys with one MGET.
func incrementAll(ctx context.Context, ap *redis.AutoPipeliner, keys []string) error {
	errs := make([]error, len(keys))
	var callers sync.WaitGroup
	for i, key := range keys {
		callers.Go(func() {
			for range 5 {
				errs[i] = errors.Join(errs[i], ap.Incr(ctx, key).Err())
			}
		})
	}
	callers.Wait()
	got, err := ap.MGet(ctx, keys...).Result()
	if err == nil && len(got) != len(keys) {
		err = fmt.Errorf("%d values for %d keys", len(got), len(keys))
	}
	return errors.Join(append(errs, err)...)
}
