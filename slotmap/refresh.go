package slotmap

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/random"
)

// ErrClosed is the error of [Cache.Refresh] if the Cache was closed before or during the call.
var ErrClosed = errors.New("slot map cache is closed")

var errNoMap = errors.New("source returned no map")

// refresher is the part of a Cache that decides when to refresh. All refreshes run in one goroutine, so there is only
// one refresh at a time.
type refresher struct {
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine has ended
	wake   chan struct{} // capacity 1: wakes the goroutine

	soon atomic.Bool // RefreshSoon was called since the last refresh began

	joining sync.Mutex
	next    *flight // the next refresh; guarded by the mutex `joining`

	// The next background refresh starts at one of these two times: at `earliest` if RefreshSoon was called, and
	// otherwise at `periodic`. Only the Cache's goroutine uses these fields.
	earliest, periodic time.Time
}

// A flight is one refresh. Until it begins, further calls of Refresh can join it and share its result.
type flight struct {
	wanted bool          // Refresh was called; guarded by refresher.joining
	done   chan struct{} // closed when the refresh has ended
	err    error         // may be read after the channel `done` is closed
}

func newFlight() *flight { return &flight{done: make(chan struct{})} }

// Refresh loads the Map again and returns when the new Map is current. A refresh that is already running may miss the
// latest change, so Refresh waits for the next one, which all waiting callers share. If ctx ends, the call returns, but
// the refresh continues.
//
// The error is that of the [Source], that of ctx, or [ErrClosed]. A refresh that fails leaves the Map unchanged.
func (c *Cache) Refresh(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("refresh slot map: %w", err)
	}
	r := c.join()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("wait for slot map: %w", ctx.Err())
	case <-c.ctx.Done():
		return ErrClosed
	}
}

// RefreshSoon requests a background refresh and returns immediately. Pending requests are merged into one refresh.
//
// The refresh starts at least [CacheOptions].MinInterval after the previous one started. Its result goes to
// [CacheOptions].OnRefresh.
func (c *Cache) RefreshSoon() {
	if !c.soon.Load() && !c.soon.Swap(true) {
		c.wakeUp()
	}
}

// Close cancels the running refresh, whose callers get [ErrClosed]. It waits until the goroutine of the Cache has ended
// and no subscriber is running. Afterwards the Map does not change. Close may be called more than once.
func (c *Cache) Close() {
	c.cancel()
	<-c.done
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribers = nil
}

func (c *Cache) closed() bool { return c.ctx.Err() != nil }

func (c *Cache) start() {
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.done = make(chan struct{})
	c.wake = make(chan struct{}, 1)
	c.next = newFlight()
	c.periodic = jittered(time.Now(), c.opts.Period, 10)
	go c.run()
}

func (c *Cache) run() {
	defer close(c.done)
	timer := time.NewTimer(c.pause())
	defer timer.Stop()
	for {
		select {
		case <-c.wake:
		case <-timer.C:
		case <-c.ctx.Done():
			return
		}
		for c.pause() <= 0 && !c.closed() {
			c.refresh()
		}
		timer.Reset(c.pause())
	}
}

// pause returns the time until the next refresh.
func (c *Cache) pause() time.Duration {
	switch {
	case c.wanted():
		return 0
	case c.soon.Load():
		return time.Until(c.earliest)
	case c.opts.Period > 0:
		return time.Until(c.periodic)
	default:
		return math.MaxInt64
	}
}

func (c *Cache) refresh() {
	r := c.begin()
	start := time.Now()
	m, err := c.fetch()
	took := time.Since(start)
	m, err = c.store(m, err)
	if c.opts.OnRefresh != nil {
		c.opts.OnRefresh(m, took, err)
	}
	r.err = err
	close(r.done)
}

// begin starts a refresh. While this refresh runs, the Cache records which slots get a MOVED reply. A caller that
// calls Refresh after begin waits for the next refresh, not for this one.
func (c *Cache) begin() *flight {
	c.joining.Lock()
	r := c.next
	c.next = newFlight()
	c.joining.Unlock()

	c.soon.Store(false)
	now := time.Now()
	c.earliest = jittered(now, c.opts.MinInterval, 4)
	c.periodic = jittered(now, c.opts.Period, 10)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed = make(map[uint16]bool)
	return r
}

// fetch calls the Source. The context of the call ends after CacheOptions.Timeout.
func (c *Cache) fetch() (*Map, error) {
	ctx := c.ctx
	if c.opts.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.opts.Timeout)
		defer cancel()
	}
	m, err := c.source(ctx)
	switch {
	case c.closed():
		return nil, ErrClosed
	case err != nil:
		return nil, fmt.Errorf("refresh slot map: %w", err)
	case m == nil:
		return nil, fmt.Errorf("refresh slot map: %w", errNoMap)
	default:
		return m, nil
	}
}

// join requests that the next refresh begins immediately, and returns that refresh.
func (c *Cache) join() *flight {
	c.joining.Lock()
	defer c.joining.Unlock()
	if !c.next.wanted {
		c.next.wanted = true
		c.wakeUp()
	}
	return c.next
}

// wanted reports whether a caller of Refresh is waiting for the next load of the slot map.
func (c *Cache) wanted() bool {
	c.joining.Lock()
	defer c.joining.Unlock()
	return c.next.wanted
}

// wakeUp tells the Cache's goroutine to recompute the time of the next refresh.
func (c *Cache) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// jittered returns now + d, plus a random delay of up to d/part. The delay keeps the clients of a cluster from all
// refreshing at the same time.
func jittered(now time.Time, d time.Duration, part int64) time.Time {
	if d <= 0 {
		return now
	}
	return now.Add(d).Add(random.Rand.N(d/time.Duration(part) + 1)) // two calls to Add, because the sum of the durations could overflow
}
