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

	init   sync.Once
	ctx    context.Context
	cancel context.CancelFunc
}

// PendingDeletes returns the number of keys that Invalidate could not delete yet.
func (g *Group) PendingDeletes() int64 { return g.deletions.count.Load() }

// context returns a context that ends with Close.
func (g *Group) context() context.Context {
	g.init.Do(func() { g.ctx, g.cancel = context.WithCancel(context.Background()) })
	return g.ctx
}

// Close ends all waits. Close the client's router first, so that the goroutines that store values, release locks and delete
// keys end at once. Close does not wait for them, because they run the user's hooks, and a hook may be its caller.
func (g *Group) Close() {
	g.context()
	g.cancel()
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
	go func() {
		defer close(done)
		defer release()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		f(ctx)
	}()
	return done
}
