//go:build integration

package decode

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9/push"
	"github.com/stretchr/testify/require"
)

// A heldHandler passes on the keys of each invalidation, and waits until the test has taken them.
type heldHandler chan any

func (h heldHandler) HandlePushNotification(_ context.Context, _ push.NotificationHandlerContext, notification []any) error {
	h <- notification[1]
	return nil
}

func newHeldHandler(t *testing.T, closed *atomic.Bool) (h heldHandler, invalidate func(key string)) {
	h, processor := make(heldHandler), push.NewProcessor()
	require.NoError(t, processor.RegisterHandler("invalidate", h, false))
	onPush := OnPush(processor, true, closed.Load)
	return h, func(key string) {
		onPush(fmt.Appendf(nil, ">2\r\n$10\r\ninvalidate\r\n*1\r\n$%d\r\n%s\r\n", len(key), key))
	}
}

// drain returns the keys of the waiting invalidations, with nil for all keys.
func (h heldHandler) drain() (keys []any) {
	for {
		synctest.Wait()
		select {
		case got := <-h:
			if list, ok := got.([]any); ok {
				got = list[0]
			}
			keys = append(keys, got)
		default:
			return keys
		}
	}
}

func TestPushesKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, invalidate := newHeldHandler(t, new(atomic.Bool))
		for range 2 {
			var want []any
			for i := range 1000 {
				invalidate(fmt.Sprint(i))
				want = append(want, fmt.Sprint(i))
			}
			require.Equal(t, want, h.drain())
		}
	})
}

func TestFullQueueInvalidatesAllKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, invalidate := newHeldHandler(t, new(atomic.Bool))
		const fit = 32
		long := strings.Repeat("k", maxWaitingPushes/fit)
		for range 2 {
			invalidate("held")
			synctest.Wait()
			for range 3 * fit {
				invalidate(long)
			}
			for range 2 {
				<-h
			}
			synctest.Wait()
			invalidate("later")

			keys := h.drain()
			require.Equal(t, fit+1, len(keys))
			require.Equal(t, []any{nil, "later"}, keys[fit-1:])
		}
	})
}

func TestNoHandlerBeginsOnceTheClientIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Bool
		h, invalidate := newHeldHandler(t, &closed)
		invalidate("running")
		invalidate("waiting")
		synctest.Wait()
		closed.Store(true)
		require.Equal(t, []any{"running"}, h.drain())
		invalidate("late")
		require.Empty(t, h.drain())
	})
}
