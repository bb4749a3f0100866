//go:build integration

package sharding_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// requireNoLeak runs a test with a client that is connected to all masters. Afterwards the heap must be as
// small as before, and the client must still work.
func requireNoLeak(t *testing.T, test func(c *harness.Cluster, client *slotmesh.Client)) {
	harness.Real(t, func(c *harness.Cluster) {
		client := c.Connect(c.Direct)
		c.RequireWorks(client)
		before := harness.MeasureFootprint()
		test(c, client)
		harness.RequireNoMoreHeap(c.T, before)
		c.RequireWorks(client)
	})
}

func TestLargeValueLeavesNoMemoryBehind(t *testing.T) {
	size := 64 << 20
	if integration.Soak() {
		size = 512 << 20
	}
	harness.NeedMemory(t, uint64(8*size))
	requireNoLeak(t, func(c *harness.Cluster, client *slotmesh.Client) {
		ctx, key := c.Context(), harness.KeyOn(1, "large")
		value := strings.Repeat("0123456789abcdef", size/16)
		require.NoError(c.T, client.Set(ctx, key, value, 0).Err())
		got, err := client.Get(ctx, key).Result()
		require.NoError(c.T, err)
		require.True(c.T, got == value, "%d bytes", len(got))
		require.NoError(c.T, client.Del(ctx, key).Err())
	})
}

func TestLargeBatchLeavesNoMemoryBehind(t *testing.T) {
	size := 100_000
	if integration.Soak() {
		size = 1_000_000
	}
	requireNoLeak(t, func(c *harness.Cluster, client *slotmesh.Client) {
		ctx := c.Context()
		pairs, keys := make([]batch.Pair, size), make([]string, size)
		for i := range pairs {
			keys[i] = fmt.Sprint("large:", i)
			pairs[i] = batch.Pair{Key: keys[i], Value: "of " + keys[i]}
		}
		_, err := batch.MSet(ctx, client, pairs)
		require.NoError(c.T, err)
		values, err := batch.MGet(ctx, client, keys)
		require.NoError(c.T, err)
		for i, key := range keys {
			if got, ok := values.At(i); !ok || got != "of "+key {
				c.T.Fatalf("key %s: got %q", key, got)
			}
		}
		_, err = batch.Del(ctx, client, keys)
		require.NoError(c.T, err)
	})
}

func TestHeavy_ManyCallersLeaveNoMemoryBehind(t *testing.T) {
	callers := 20_000
	if integration.Soak() {
		callers = 100_000
	}
	// Before measuring, start as many goroutines as the test will use. The runtime keeps the memory of finished
	// goroutines. Without this warm-up, that memory would look like a leak.
	atOnce(callers, func(int) {})
	requireNoLeak(t, func(c *harness.Cluster, client *slotmesh.Client) {
		ctx, errs := c.Context(), make(chan error, callers)
		atOnce(callers, func(i int) {
			key := fmt.Sprint("many:", i)
			err := client.Set(ctx, key, i, 0).Err()
			got, getErr := client.Get(ctx, key).Int()
			if err = errors.Join(err, getErr); err == nil && got != i {
				err = fmt.Errorf("key %s: got %d", key, got)
			}
			if err != nil {
				errs <- err
			}
		})
		close(errs)
		for err := range errs {
			require.NoError(c.T, err)
		}
	})
}

// atOnce makes n concurrent calls of f, and returns when all calls have returned.
func atOnce(n int, f func(i int)) {
	start := make(chan struct{})
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			<-start
			f(i)
		})
	}
	close(start)
	all.Wait()
}
