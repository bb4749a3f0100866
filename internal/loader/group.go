package loader

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// A Group is the state that all caches of one client share. The zero value is ready for use.
type Group struct {
	counters  sync.Map // from Options.Name to *counters
	deletions deletions

	hooksChangeKeys atomic.Bool // a call has seen a changed key

	init          sync.Once
	ctx, serving  context.Context
	cancel        context.CancelFunc
	beginShutdown context.CancelFunc
}

// counters count the keys of all caches with one name. routing.LoaderStats describes them.
type counters struct {
	hits, misses, loads, uncachedLoads, mistakes, undecodable atomic.Int64
	staleHits, refreshes, failedRefreshes                     atomic.Int64
}

// Stats returns the counters of all caches together, and those of each name.
func (g *Group) Stats() (total routing.LoaderStats, byName map[string]routing.LoaderStats) {
	byName = make(map[string]routing.LoaderStats)
	for name, value := range g.counters.Range {
		c := value.(*counters)
		s := routing.LoaderStats{
			Hits: c.hits.Load(), Misses: c.misses.Load(), Loads: c.loads.Load(), UncachedLoads: c.uncachedLoads.Load(),
			Mistakes: c.mistakes.Load(), Undecodable: c.undecodable.Load(),
			StaleHits: c.staleHits.Load(), Refreshes: c.refreshes.Load(), FailedRefreshes: c.failedRefreshes.Load(),
		}
		byName[name.(string)] = s
		total.Hits += s.Hits
		total.Misses += s.Misses
		total.Loads += s.Loads
		total.UncachedLoads += s.UncachedLoads
		total.Mistakes += s.Mistakes
		total.Undecodable += s.Undecodable
		total.StaleHits += s.StaleHits
		total.Refreshes += s.Refreshes
		total.FailedRefreshes += s.FailedRefreshes
	}
	total.PendingDeletes = g.deletions.count.Load()
	return total, byName
}

// context returns a context that ends with Close.
func (g *Group) context() context.Context {
	g.init.Do(func() {
		g.ctx, g.cancel = context.WithCancel(context.Background())
		g.serving, g.beginShutdown = context.WithCancel(g.ctx)
	})
	return g.ctx
}

// endServing ends the context of untilShutdown.
func (g *Group) endServing() {
	g.context()
	g.beginShutdown()
}

// untilShutdown returns a context that ends with Cache.BeginShutdown or Close.
func (g *Group) untilShutdown() context.Context {
	g.context()
	return g.serving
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
