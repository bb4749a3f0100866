package testbed

import (
	"context"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The background load (see Bed.Load) sleeps for loadPause between its calls. This saves CPU time, so that many long
// tests can run in parallel.
//
// But the load must be active when the cluster changes. So during Interrupt, whenever the Admin sends a request that
// changes the cluster, the load makes callsPerChange calls without sleeping.
const (
	loadPause      = 25 * time.Millisecond
	callsPerChange = 3
)

// Load keeps incrementing and deleting counters until the returned function is called. The counters are in the
// given number of slots, starting at slot 0. The test fails if a call fails, or if an increment is lost or applied
// twice.
func (b *Bed) Load(slots int) (stop func()) {
	client, counts := b.Client(), map[string]int64{}
	increment := func(ctx context.Context, key string) bool {
		counts[key]++
		if counts[key] == 2 && len(key)%2 == 0 { // delete some counters: if a move brings a deleted key back, the next increment returns a wrong value
			counts[key] = 0
			n, err := client.Del(ctx, key).Result()
			return assert.NoError(b, err) && assert.EqualValues(b, 1, n, key)
		}
		n, err := client.Incr(ctx, key).Result()
		return assert.NoError(b, err) && assert.Equal(b, counts[key], n, key)
	}
	counters := min(211, 3*slots+5) // few enough that even a short test uses each of them several times
	end := b.repeat(func(ctx context.Context, i int) bool { return increment(ctx, Key(i%counters*79%slots, -1-i%counters)) })
	return func() {
		end()
		ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
		defer cancel()
		for key := range counts {
			require.True(b, increment(ctx, key))
		}
	}
}

// repeat calls the function `call` in the background, again and again. The loop ends when `call` returns false, or
// when the returned function `stop` is called.
func (b *Bed) repeat(call func(ctx context.Context, i int) bool) (stop func()) {
	running, end := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i, ok := 0, true; ok && running.Err() == nil; i++ {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			b.calling.RLock()
			ok = call(ctx, i)
			b.calling.RUnlock()
			cancel()
			select {
			case <-running.Done():
			case <-b.extraCalls:
			case <-time.After(loadPause):
			}
		}
	})
	b.Cleanup(wg.Wait)
	return func() { end(); wg.Wait() }
}

// BetweenCalls runs f while the background load has no call in progress.
func (b *Bed) BetweenCalls(f func()) {
	b.calling.Lock()
	defer b.calling.Unlock()
	f()
}

// hurryLoad makes the background callers skip the pause before their next few calls.
func (b *Bed) hurryLoad() {
	for range callsPerChange {
		select {
		case b.extraCalls <- struct{}{}:
		default:
		}
	}
}
