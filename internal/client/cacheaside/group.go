package cacheaside

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A Group is the state that all caches of one client share. The zero value is ready for use.
type Group struct {
	// These counters count keys. routing.LoaderStats describes them.
	Hits, Misses, Loads, UncachedLoads, Mistakes, Undecodable atomic.Int64

	deletions deletions

	init    sync.Once
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex // orders spawn and Close
	running sync.WaitGroup
}

// PendingDeletes returns the number of keys that Invalidate could not delete yet.
func (g *Group) PendingDeletes() int64 { return g.deletions.count.Load() }

// context returns a context that ends with Close.
func (g *Group) context() context.Context {
	g.init.Do(func() { g.ctx, g.cancel = context.WithCancel(context.Background()) })
	return g.ctx
}

// spawn runs f in a goroutine that Close waits for. After Close it runs f itself, which then finds a closed client.
func (g *Group) spawn(f func()) {
	g.mu.Lock()
	closed := g.context().Err() != nil
	if !closed {
		g.running.Go(f)
	}
	g.mu.Unlock()
	if closed {
		f()
	}
}

// Close ends all waits, and waits for the goroutines that store values, release locks and delete keys. Close the
// client's router first, so that they end at once.
func (g *Group) Close() {
	g.context()
	g.mu.Lock()
	g.cancel()
	g.mu.Unlock()
	g.running.Wait()
}

// detached returns a context for work that may outlive a call. It has the values of ctx, and ends with `release` or with
// Close. A graceful shutdown waits for `release`.
func (c *Cache) detached(ctx context.Context) (detached context.Context, release func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(c.group.context(), cancel)
	held, unhold, err := c.client.Hold(ctx)
	if err != nil { // the client is closed, so each command will fail
		held, unhold = ctx, func() {}
	}
	return held, func() {
		stop()
		cancel()
		unhold()
	}
}

// inBackground runs f with a detached context and a timeout. It closes the channel when f has returned.
func (c *Cache) inBackground(ctx context.Context, timeout time.Duration, f func(context.Context)) <-chan struct{} {
	done := make(chan struct{})
	ctx, release := c.detached(ctx)
	c.group.spawn(func() {
		defer close(done)
		defer release()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		f(ctx)
	})
	return done
}
