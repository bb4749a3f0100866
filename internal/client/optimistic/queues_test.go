package optimistic

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// waited makes one attempt, and returns how long it has waited.
func waited(ctx context.Context, qs *Queues, key string) time.Duration {
	begun := time.Now()
	qs.End(qs.Await(ctx, key, false), true)
	return time.Since(begun)
}

func TestNobodyWaitsBeforeAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var qs Queues
		defer qs.End(qs.Await(t.Context(), "a", false), true)
		defer qs.End(qs.Await(t.Context(), "b", true), true)
		require.Zero(t, waited(t.Context(), &qs, "a"))
	})
}

func TestWaitForASlowAttemptIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var qs Queues
		slow := qs.Await(t.Context(), "a", true)
		require.Equal(t, time.Second, waited(t.Context(), &qs, "a"))

		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		require.Equal(t, 50*time.Millisecond, waited(ctx, &qs, "a"))
		time.AfterFunc(time.Millisecond, cancel)
		require.Equal(t, time.Millisecond, waited(ctx, &qs, "a"))

		qs.End(slow, true)
		require.Empty(t, qs.byKey)
	})
}

func TestOnlyAttemptsThatCompeteStaySerial(t *testing.T) {
	// Without competition, 1, 2, ... 10 attempts run at once, which makes 55.
	for competed, rounds := range map[bool]time.Duration{true: 55, false: 10} {
		synctest.Test(t, func(t *testing.T) {
			var qs Queues
			var attempts sync.WaitGroup
			begun := time.Now()
			for range 55 {
				attempts.Go(func() {
					defer qs.End(qs.Await(t.Context(), "a", true), competed)
					time.Sleep(time.Millisecond)
				})
			}
			attempts.Wait()
			require.Equal(t, rounds*time.Millisecond, time.Since(begun))
			require.Empty(t, qs.byKey)
		})
	}
}
