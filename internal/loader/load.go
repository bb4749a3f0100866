package loader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/routing"
)

// overtime is how long a query without Options.LoadTimeout keeps its permit after its context has ended. A query that
// ignores the context may still burden the source. But it may also hang for ever.
const overtime = 10 * time.Second

var errAbandoned = errors.New("slotmesh: the load was abandoned")

// A load is what a call does with one permit: it locks keys, queries the source and stores the rows.
type load struct {
	call *call

	// Cache.mu guards these fields. The flights and their positions in the call do not change once the query has begun.
	flights        []*flight
	positions      []int
	uncached       bool // the load has a permit for keys whose shard has failed
	started        bool
	permitReleased bool

	locks     locks
	queried   uint64        // the Cache's clock when the query began
	finishing atomic.Bool   // by the end of the query or by its timeout, whichever comes first
	finished  chan struct{} // no sync.Once, because a wait for that stops the clock of package synctest
	cleanUp   func()        // runs when the flights have ended
}

// claim adds the unclaimed flights of the call to the load, as far as its permit allows. It needs Cache.mu.
func (l *load) claim(uncached bool) {
	c := l.call
	runs := len(l.flights) > 0 || slices.ContainsFunc(c.waits, (*wait).needsQuery)
	for _, w := range c.waits {
		f := w.flight
		if f == nil || f.state != unclaimed || f.uncached != uncached || (c.crowded(f) && !(runs && c.mayRideAlong(f))) {
			continue
		}
		if w.twin != nil && w.twin.claimedBy == l {
			continue // a query gets no key twice
		}
		if f.isLimited() && !l.uncached {
			if c.opts.MaxUncached > 0 && c.queue.uncached == c.opts.MaxUncached {
				continue
			}
			l.uncached = true
			c.queue.uncached++
		}
		l.flights, l.positions, w.claimedBy = append(l.flights, f), append(l.positions, w.position), l
		c.setState(f, claimed)
		if uncached {
			c.queue.running[f.row()] = append(c.queue.running[f.row()], f)
		}
	}
}

// giveBack undoes a load that has locked nothing. It needs Cache.mu.
func (l *load) giveBack() {
	for _, f := range l.flights {
		l.call.setState(f, unclaimed)
	}
	l.releasePermit()
}

// start runs the load. With Options.LoadTimeout it does so in the background, and only the values of ctx matter.
func (l *load) start(ctx context.Context) {
	c := l.call
	defer func() {
		c.mu.Lock()
		defer c.unlock()
		c.load = nil
	}()
	l.cleanUp = func() {}
	if c.opts.LoadTimeout == 0 {
		l.run(ctx, c.client)
		return
	}
	ctx, l.cleanUp = c.detached(ctx)
	go l.run(ctx, c.background)
}

func (l *load) run(ctx context.Context, client batch.Executor) {
	l.lock(ctx, client)
	if len(l.flights) == 0 {
		l.cleanUp()
		return
	}
	l.keepLocks(ctx)

	c, queryCtx := l.call, ctx
	inCall := c.opts.LoadTimeout == 0
	if !inCall {
		var cancel func()
		queryCtx, cancel = context.WithTimeout(ctx, c.opts.LoadTimeout)
		defer cancel()
	}
	returned := make(chan struct{})
	stop := context.AfterFunc(queryCtx, func() { l.giveUp(queryCtx, returned) })

	rows, err, began := []Row(nil), errAbandoned, time.Now()
	defer func() { // also runs after a panic
		stop()
		close(returned)
		c.mu.Lock()
		c.queue.record(time.Since(began))
		l.releasePermit()
		c.unlock()
		switch {
		case err == nil:
			if !l.finish(func() { l.deliver(ctx, rows) }) && inCall {
				for n, i := range l.positions { // it is too late for the cache and for other calls, but not for this one
					c.results[i] = rows[n].result()
				}
			}
		case inCall:
			l.abort(ctx, err, err == errAbandoned || lifetime.ContextEnded(queryCtx) != nil)
		case lifetime.ContextEnded(queryCtx) != nil:
			l.abort(ctx, c.timeoutError(queryCtx), false)
			if !errors.Is(err, context.DeadlineExceeded) {
				c.warnOfLoad("LoaderOptions.LoadTimeout had passed", err)
			}
		default:
			l.abort(ctx, err, err == ErrChangedID)
		}
	}()
	rows, err = c.source.Query(queryCtx, l.positions)
}

// giveUp runs when the context of a query has ended. It limits the harm of a query that ignores this.
func (l *load) giveUp(ctx context.Context, returned <-chan struct{}) {
	c := l.call
	hangsFor := func(d time.Duration) bool {
		select {
		case <-returned:
		case <-c.group.context().Done():
		case <-time.After(d):
			return true
		}
		return false
	}
	grace := c.opts.LoadTimeout // the source may still be working, so the permit is not free yet
	if grace > 0 {
		l.abort(ctx, c.timeoutError(ctx), false)
	} else {
		grace = overtime - lockLife
		if hangsFor(lockLife) { // others wait no longer than for a dead process
			l.abort(ctx, ctx.Err(), true)
		}
	}
	if hangsFor(grace) {
		c.mu.Lock()
		defer c.unlock()
		l.releasePermit()
	}
}

// timeoutError says why the context of a load with Options.LoadTimeout has ended.
func (c *Cache) timeoutError(ctx context.Context) error {
	if ctx.Err() == context.Canceled {
		return routing.ErrClosed
	}
	return fmt.Errorf("slotmesh: the load took longer than %v (see LoaderOptions.LoadTimeout): %w", c.opts.LoadTimeout, context.DeadlineExceeded)
}

// lock tries once to lock the keys. The load keeps the flights that need a query, and releases its permit if there are none.
func (l *load) lock(ctx context.Context, client batch.Executor) {
	c := l.call
	flights, positions := l.flights, l.positions
	cached := slices.DeleteFunc(slices.Clone(flights), func(f *flight) bool { return f.uncached })
	l.locks.token, l.locks.life, l.locks.renewed = newToken(len(flights)), lockLifeFor(len(cached)), time.Now()
	answered := false
	defer func() {
		if !answered { // a hook has panicked
			c.mu.Lock()
			defer c.unlock()
			l.giveBack()
		}
	}()
	answers := c.acquire(ctx, client, cached, l.locks.token, l.locks.life)
	answered = true

	c.mu.Lock()
	defer c.unlock()
	l.flights, l.positions = nil, nil
	for n, f := range flights {
		if !f.uncached {
			a := answers[0]
			answers = answers[1:]
			if a.reply != acquired {
				c.apply(f, a)
				continue
			}
			f.missed = true
		}
		l.flights, l.positions = append(l.flights, f), append(l.positions, positions[n])
	}
	l.claim(true) // a shard may have failed just now
	if len(l.flights) == 0 {
		l.releasePermit()
	}
	l.queried = c.clock.Add(1)
	for _, f := range l.flights {
		f.owner = owner{l.locks.token, len(l.flights)}
		f.queried = l.queried
		if f.uncached {
			c.counters.uncachedLoads.Add(1)
		}
	}
	c.counters.loads.Add(int64(len(l.flights)))
}

func (r Row) result() Result {
	return Result{Value: r.Value, Found: r.Found, Err: r.Err, CacheErr: r.Refusal, Unencoded: r.Unencoded, loaded: true}
}

// finish calls the function that ends the flights, unless they have ended. It reports whether it has done so.
func (l *load) finish(end func()) (first bool) {
	if l.finishing.Swap(true) {
		<-l.finished
		return false
	}
	defer close(l.finished)
	l.locks.stopRenewal()
	end()
	l.cleanUp()
	return true
}

// abort releases the locks, and then fails the flights.
func (l *load) abort(ctx context.Context, err error, private bool) {
	l.finish(func() {
		c := l.call
		awaitRelease(c.release(ctx, l.flights, l.locks.token))
		c.mu.Lock()
		told := c.fail(l.flights, err, private)
		c.unlock()
		if !told {
			c.warnOfLoad("its caller had left", err)
		}
	})
}

// deliver stores the rows, and then lands the flights.
func (l *load) deliver(ctx context.Context, rows []Row) {
	c := l.call
	c.reportRefusals(rows)

	// A call that has no time to wait for the store still gets its row.
	c.mu.Lock()
	for n, f := range l.flights {
		result := c.afterStore(f, rows[n], errSlowStore)
		for _, w := range f.waits {
			w.answered = c.mayGive(w, result, l.queried)
			if w.answered {
				w.take(result)
			}
		}
	}
	c.unlock()

	// If a key still has its lock, nobody has deleted it since the query. So its row is current for later calls too.
	confirmed := c.clock.Add(1)
	outcomes := l.store(ctx, rows)

	c.mu.Lock()
	defer c.unlock()
	for n, f := range l.flights {
		for _, w := range f.waits {
			if !f.uncached {
				w.result().CacheErr = nil // the outcome replaces errSlowStore
			}
		}
		c.noteEncoding(f.key, rows[n])
		asOf := l.queried
		if outcomes[n].hadLock {
			asOf = confirmed
		}
		c.land(f, c.afterStore(f, rows[n], outcomes[n].err), asOf)
	}
}

// afterStore returns the result for a row, and says why it was not stored. Otherwise a cache that stores nothing would
// look healthy. GetOrLoad returns such a value without an error.
func (c *Cache) afterStore(f *flight, row Row, err error) Result {
	result := row.result()
	if err == nil || row.Err != nil || row.Unencoded != nil || f.uncached || c.opts.Wait == 0 {
		return result
	}
	result.CacheErr = fmt.Errorf("store key: %w", err)
	if isFatal(err) && !errors.Is(err, routing.ErrClosed) {
		return Result{Err: result.CacheErr}
	}
	return result
}
