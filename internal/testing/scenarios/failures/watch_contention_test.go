//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// These tests cover optimistic.AIMD, which limits the calls of Watch for one key.

func TestSized_ContendedWatchNeedsFewAttempts(t *testing.T) {
	withBusyRig(t, "one key", aPlainServer, func(t *testing.T, r *busyRig) {
		client, callers := r.connect(), integration.Size(100, 300)
		var attempts atomic.Int64
		burst(callers, 0, func(ctx context.Context, _ int) error {
			err := error(redis.TxFailedErr)
			for range 100 {
				attempts.Add(1)
				if err = watchAndIncrement(ctx, client, "stock", nothing); err != redis.TxFailedErr {
					break
				}
			}
			return err
		}).requireNoFailure(t, "under contention")
		require.Equal(t, fmt.Sprint(callers), client.Get(t.Context(), "stock").Val())
		t.Log(attempts.Load(), "attempts")
		require.Less(t, attempts.Load(), int64(10*callers), "a pool of 20 needs 20 attempts for each")
	})
}

func TestWatchersOfALeaseTakeNoTurns(t *testing.T) {
	withBusyRig(t, "another process renews it", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect()
		for i := range 10 {
			time.AfterFunc(time.Duration(i)*500*time.Millisecond, func() { _ = r.Set(t.Context(), "lease", fmt.Sprint(i)) })
		}
		r.arrive(100, 5*time.Second, 2*time.Second, func(ctx context.Context, i int) error {
			err := error(redis.TxFailedErr)
			for err == redis.TxFailedErr {
				err = client.Watch(ctx, func(tx *redis.Tx) error {
					time.Sleep(200 * time.Millisecond)
					_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, fmt.Sprint("row", i), 1, 0).Err() })
					return err
				}, "lease")
			}
			return err
		}).requireNoFailure(t, "beside the lease")
	})
}

func TestSlowWatchDoesNotKeepItsTurn(t *testing.T) {
	withBusyRig(t, "one key", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect()
		slow := burst(1, 0, func(ctx context.Context, _ int) error {
			return watchAndIncrement(ctx, client, "stock", func() error { time.Sleep(2 * time.Second); return nil })
		})
		quick := burst(3, 0, func(ctx context.Context, _ int) error {
			err := error(redis.TxFailedErr)
			for err == redis.TxFailedErr {
				err = watchAndIncrement(ctx, client, "stock", nothing)
			}
			return err
		})
		quick.requireNoFailure(t, "beside the slow call")
		require.Less(t, quick.longest, 100*time.Millisecond)
		require.Equal(t, []error{redis.TxFailedErr}, slow.failures())
	})
}

func TestLosersOfAHotKeyDoNotWaitForATurnThatComesTooLate(t *testing.T) {
	withBusyRig(t, "50 callers a second, and time for 19", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect()
		var slow atomic.Int64
		work := func() error { time.Sleep(50 * time.Millisecond); return nil }
		calls := r.arrive(50, 6*time.Second, 0, func(ctx context.Context, _ int) error {
			begun, err := time.Now(), error(redis.TxFailedErr)
			for try := 0; try < 3 && err == redis.TxFailedErr; try++ {
				err = watchAndIncrement(ctx, client, "hot", work)
			}
			if time.Since(begun) > 2*time.Second {
				slow.Add(1)
			}
			return err
		})
		calls.running.Wait()
		t.Logf("%d of %d succeed, and %d are slow", calls.succeeded.Load(), calls.calls, slow.Load())
		require.Greater(t, calls.succeeded.Load(), int64(80))
		require.Less(t, slow.Load(), int64(calls.calls/4))
	})
}
