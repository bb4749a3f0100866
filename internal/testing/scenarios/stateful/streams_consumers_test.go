//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// The test runs in virtual time, because on a busy machine a reply can be later than a cancelled call waits for it.
func TestHeavy_EachEntryReachesOneConsumerWhileTheClusterChanges(t *testing.T) {
	const entries, streams, consumers = 1000, 8, 4
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(time.Millisecond)
		ctx, masters := c.Context(), c.Masters()
		var keys []string
		for i := range streams {
			keys = append(keys, harness.KeyIn(uint16(100+i*hashtag.Slots/streams), "events"))
		}
		newStreams(c, keys...)

		var (
			mu         sync.Mutex
			deliveries = make(map[any]int) // guarded by mu
			cancelled  atomic.Int64
			stopped    atomic.Bool
			consuming  sync.WaitGroup
		)
		arrived := func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(deliveries)
		}
		stop := func() {
			stopped.Store(true)
			consuming.Wait()
		}
		defer stop()
		for consumer := range consumers {
			args := &redis.XReadGroupArgs{
				Group: "g", Consumer: fmt.Sprint(consumer), Count: 5,
				Streams: slices.Concat(keys, slices.Repeat([]string{">"}, streams)),
			}
			consuming.Go(func() {
				for turn := consumer; !stopped.Load(); turn++ {
					call, cancel := context.WithCancel(ctx)
					time.AfterFunc(time.Duration(1+turn%20)*300*time.Microsecond, cancel)
					reply, err := c.Client.XReadGroup(call, args).Result()
					if err != nil {
						assert.ErrorIs(c.T, err, context.Canceled)
						assert.Equal(c.T, routing.NotExecuted, routing.OutcomeOf(err), "%v", err)
						cancelled.Add(1)
					}
					mu.Lock()
					for _, stream := range reply {
						for _, entry := range stream.Messages {
							deliveries[entry.Values["n"]]++
						}
					}
					mu.Unlock()
				}
			})
		}

		moving, replaced := hashtag.Slot(keys[0]), masters[1]
		replica := c.Faults.Replicas(replaced)[0]
		for n := range entries {
			switch n {
			case 200:
				require.NoError(c.T, c.BeginMigration(ctx, moving, masters[2]))
			case 300:
				_, err := c.MoveKeys(ctx, moving, -1)
				require.NoError(c.T, err)
			case 400:
				require.NoError(c.T, c.FinishMigration(ctx, moving))
			case 600:
				require.NoError(c.T, c.Promote(ctx, replica))
			}
			require.NoError(c.T, c.Client.XAdd(ctx, &redis.XAddArgs{Stream: keys[n%streams], Values: []any{"n", n}}).Err())
			time.Sleep(time.Duration(n%5) * time.Millisecond)
		}
		c.Eventually("all entries have arrived", func() bool { return arrived() == entries })
		stop()
		for n, times := range deliveries {
			require.Equal(c.T, 1, times, "deliveries of entry %v", n)
		}
		require.Greater(c.T, cancelled.Load(), int64(100))
		require.Positive(c.T, c.Client.Stats().Asked)
		require.Equal(c.T, []string{replica}, c.Events.NewMasters(hashtag.Slot(keys[3])))
	})
}
