//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The client sends a large value directly from the caller's memory, without a copy. The test uses different deadlines,
// so that calls end before, during and after the sending of the value.
func TestCallerMayChangeALargeValueAsSoonAsItsCallReturns(t *testing.T) {
	t.Run("pipeline", func(t *testing.T) { changeLargeValues(t, setThrough((*slotmesh.Client).Pipeline)) })
	t.Run("transaction", func(t *testing.T) { changeLargeValues(t, setThrough((*slotmesh.Client).TxPipeline)) })
	t.Run("MSET across slots", func(t *testing.T) {
		changeLargeValues(t, func(ctx context.Context, client *slotmesh.Client, key string, value []byte) error {
			return client.MSet(ctx, harness.KeyOn(1, "first"), value, key, value).Err()
		})
	})
}

type setter func(ctx context.Context, client *slotmesh.Client, key string, value []byte) error

func setThrough(begin func(*slotmesh.Client) redis.Pipeliner) setter {
	return func(ctx context.Context, client *slotmesh.Client, key string, value []byte) error {
		_, err := begin(client).Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, key, value, 0)
			p.StrLen(ctx, key)
			return nil
		})
		return err
	}
}

func changeLargeValues(t *testing.T, set setter) {
	harness.Real(t, func(c *harness.Cluster) {
		client := c.Client
		for _, size := range []int{40 << 10, 900 << 10, 3 << 20} {
			want := strings.Repeat("v", size)
			var keys []string
			for limit := 10 * time.Microsecond; limit < 20*time.Millisecond; limit *= 3 {
				key, value := harness.KeyOn(0, fmt.Sprint(size, limit)), []byte(want)
				keys = append(keys, key)
				ctx, cancel := context.WithTimeout(c.Context(), limit)
				err := set(ctx, client, key, value)
				clear(value)
				if cancel(); err != nil {
					require.ErrorIs(c.T, err, context.DeadlineExceeded)
				}
			}
			for _, key := range keys {
				if got, err := client.Get(c.Context(), key).Result(); err != redis.Nil {
					require.NoError(c.T, err)
					require.True(c.T, got == want, key)
				}
			}
		}
	})
}

func TestPipelineMayReadIntoTheBufferThatItWrites(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, read, written := c.Context(), harness.KeyOn(0, "read"), harness.KeyOn(1, "written")
		want := strings.Repeat("w", 900<<10)
		require.NoError(c.T, c.Client.Set(ctx, read, strings.Repeat("r", len(want)), 0).Err())
		require.NoError(c.T, c.Client.Set(ctx, written, "", 0).Err())
		buffer := []byte(want)
		_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.GetToBuffer(ctx, read, buffer)
			p.Set(ctx, written, buffer, 0)
			return nil
		})
		require.NoError(c.T, err)
		require.True(c.T, c.Client.Get(ctx, written).Val() == want)
	})
}

// The reply can arrive before the connection's write has returned. So the next pipeline must not get the buffer that
// this write uses.
func TestConcurrentLongPipelinesHaveNoRace(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx, key, value := c.Context(), harness.KeyOn(0, "k"), strings.Repeat("v", 20<<10)
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				for range 150 {
					p := c.Client.Pipeline()
					for range 5 {
						p.Set(ctx, key, value, 0)
					}
					_, err := p.Exec(ctx)
					assert.NoError(c.T, err)
				}
			})
		}
		callers.Wait()
	})
}
