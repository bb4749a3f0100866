package loader

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/routing"
)

// Calls that must not use the cache for a key have their own flight, so that they never get a result from the cache.
type flightKey struct {
	key      string
	alias    alias
	uncached bool
	// uncacheable means that the row itself is why the flight is uncached. That is no outage, so Options.MaxUncached does not apply.
	uncacheable bool
	spare       bool   // see spare.go
	set         uint64 // for a spare, a hash of the keys that its calls are waiting for
}

// row returns the key under which the queries of a flight are counted.
func (k flightKey) row() flightKey {
	return flightKey{key: k.key, alias: k.alias, uncached: k.uncached, uncacheable: k.uncacheable, spare: k.spare}
}

// isLimited reports whether the query of a flight counts for Options.MaxUncached.
func (k flightKey) isLimited() bool { return k.uncached && !k.uncacheable }

// A flight is one attempt to get the result for a missing key. It belongs to no call: any call that waits in it may
// load the key or poll its lock, and any may leave. Cache.mu guards it.
type flight struct {
	flightKey
	state flightState
	waits []*wait

	missed   bool   // the key had or has a lock, so the result is no hit
	queried  uint64 // the Cache's clock when the query began; until then, the highest number
	unstored bool   // the result will not be stored, so it is useless for calls that begin after the query

	owner       owner // the load that has the key, if the flight is claimed or locked
	lockedSince time.Time
	nextPoll    time.Time // zero if nobody has asked Redis yet
}

type flightState int

const (
	unclaimed flightState = iota // waits until one of its calls gets a permit
	claimed                      // is part of a load
	locked                       // waits for the load of another process
)

// A wait is the need of one call for one key.
type wait struct {
	call     *call
	position int
	alias    alias
	flight   *flight // nil when the wait is over
	index    int     // in flight.waits
	retried  bool    // an attempt of another call has failed
	answered bool    // the call has the row, and waits only until it is stored

	owners    int    // how many loads of other processes it has seen
	spare     bool   // see spare.go
	set       uint64 // see flightKey
	claimedBy *load  // the last load of the call that has claimed the flight
	twin      *wait  // the other one of a wait and its spare
}

func (w *wait) result() *Result { return &w.call.results[w.position] }

// fill finds the results for the keys that the cache did not have.
func (c *call) fill(ctx context.Context, missing []int) {
	if len(missing) == 0 {
		return
	}
	ctx, release, err := c.client.Hold(ctx) // keeps a shutdown from interrupting a load between two of its commands
	if err != nil {
		c.bypassAll(context.Background(), missing, fmt.Errorf("slotmesh: load: %w", err))
		return
	}
	defer release()
	c.source.Keep(missing)
	first := make(map[string]int, len(missing)) // a key that is given twice is loaded once
	var distinct []int
	for _, i := range missing {
		if _, twice := first[c.keys[i]]; !twice {
			first[c.keys[i]], distinct = i, append(distinct, i)
		}
	}
	c.await(ctx, distinct)
	for _, i := range missing {
		c.results[i] = c.results[first[c.keys[i]]]
	}
}

// await waits in the flights of the keys, and works for them when this call has a permit. It returns when all have a
// result, when ctx ends, or when the client is closed.
func (c *call) await(ctx context.Context, at []int) {
	c.enter(ctx, at)
	defer c.leave(ctx)
	closed := c.group.context()
	for lifetime.ContextEnded(ctx) == nil && closed.Err() == nil {
		load, poll, done := c.next()
		switch {
		case done:
			return
		case load != nil:
			load.start(ctx)
		case len(poll.sample) > 0:
			c.poll(ctx, poll)
		default:
			var due <-chan time.Time
			if !poll.next.IsZero() {
				due = time.After(time.Until(poll.next))
			}
			select {
			case <-c.wake:
			case <-due:
			case <-ctx.Done():
			case <-closed.Done():
			}
		}
	}
}

// enter joins all flights in one step, so that calls with the same keys do not divide them into many small loads.
func (c *call) enter(ctx context.Context, at []int) {
	deadline, _ := ctx.Deadline()
	waits := make([]*wait, len(at))
	for n, i := range at {
		waits[n] = &wait{call: c, position: i, alias: c.aliases.of(c.keys[i])}
	}
	c.mu.Lock()
	defer c.unlock()
	c.wake, c.since, c.deadline = make(chan struct{}, 1), time.Now(), deadline
	c.waits = waits
	for _, w := range waits {
		c.join(w)
	}
}

// next returns what the call has to do.
func (c *call) next() (l *load, p poll, done bool) {
	c.mu.Lock()
	defer c.unlock()
	c.waits = slices.DeleteFunc(c.waits, func(w *wait) bool { return w.flight == nil })
	again := c.addSpares()
	c.askForPermit()
	if c.load != nil {
		c.load.started = true
		return c.load, poll{}, false
	}
	if p = c.planPoll(); p.next.IsZero() || (!again.IsZero() && again.Before(p.next)) {
		p.next = again
	}
	return nil, p, len(c.waits) == 0
}

// leave fails the keys that still have no result.
func (c *call) leave(ctx context.Context) {
	cause := cmp.Or(lifetime.ContextEnded(ctx), routing.ErrClosed)
	c.mu.Lock()
	defer c.unlock()
	c.dequeue()
	if l := c.load; l != nil && !l.started {
		l.giveBack()
	}
	var errs [3]error // by the state of the flight
	for _, w := range c.waits {
		f := w.flight
		if f == nil {
			continue
		}
		if errs[f.state] == nil {
			errs[f.state] = c.waitError(f, cause)
		}
		c.detach(w)
		if !w.answered && (w.twin == nil || !w.twin.answered) {
			*w.result() = Result{Err: errs[f.state], CacheErr: w.result().CacheErr}
		}
	}
	if cause == context.Canceled && c.deadline.IsZero() {
		c.queue.cancelledAfter = time.Since(c.since)
	}
	c.waits, c.load = nil, nil
}

func (c *call) waitError(f *flight, cause error) error {
	switch {
	case f.state == unclaimed && !c.hasPermit(false):
		return fmt.Errorf("slotmesh: waiting while %d other loads run (see LoaderOptions.MaxLoads): %w", c.queue.loads, cause)
	case f.state == unclaimed && !c.hasPermit(f.isLimited()):
		return fmt.Errorf("slotmesh: the cache has failed, and %d other loads run without it (see LoaderOptions.MaxUncachedLoads): %w", c.queue.uncached, cause)
	case f.state == locked:
		return fmt.Errorf("slotmesh: waiting for the load of another caller: %w", cause)
	default:
		return fmt.Errorf("slotmesh: waiting for a load: %w", cause)
	}
}

// The methods below need Cache.mu.

// join adds a wait to the flight of its key. It starts a flight if there is none that the call can use.
func (c *Cache) join(w *wait) {
	name := w.call.keys[w.position]
	refusal := c.unencodable[name]
	if refusal != nil && w.alias.private == nil {
		w.alias.private = new(origin)
		w.result().CacheErr = cmp.Or(w.result().CacheErr, refusal)
	}
	reason := w.result().CacheErr
	uncacheable := !w.spare && reason != nil && (refusal != nil || reason == errOtherFormat || reason == errSharedKey)
	key := flightKey{name, w.alias, w.spare || reason != nil, uncacheable, w.spare, w.set}
	f := c.flights[key]
	if f == nil || (f.unstored && f.queried <= w.call.began) {
		f = &flight{flightKey: key, queried: math.MaxUint64, unstored: key.uncached}
		c.flights[key] = f
	}
	if f.state == unclaimed {
		f.nextPoll = time.Time{} // another process may have loaded the key since the last poll
	}
	w.flight, w.index, f.waits = f, len(f.waits), append(f.waits, w)
	c.touch(w.call)
}

// detach removes a wait from its flight.
func (c *Cache) detach(w *wait) {
	f, last := w.flight, len(w.flight.waits)-1
	f.waits[w.index], f.waits[last].index = f.waits[last], w.index
	f.waits, w.flight = slices.Delete(f.waits, last, last+1), nil
	if f.missed {
		w.result().Hit = false
	}
	if last == 0 && f.state != claimed {
		c.remove(f)
	}
}

func (c *Cache) remove(f *flight) {
	if c.flights[f.flightKey] == f {
		delete(c.flights, f.flightKey)
	}
}

func (c *Cache) setState(f *flight, state flightState) {
	if f.state != state {
		f.state = state
		for _, w := range f.waits {
			c.touch(w.call)
		}
	}
	if len(f.waits) == 0 && state != claimed {
		c.remove(f)
	}
}

// end ends a flight. The function `settle` either sets the result of a wait and returns true, or returns false to
// make the wait join the next flight.
func (c *Cache) end(f *flight, settle func(*wait) bool) {
	c.remove(f)
	for len(f.waits) > 0 {
		w := f.waits[len(f.waits)-1]
		c.detach(w)
		if settle(w) {
			c.touch(w.call)
			if w.twin != nil && w.twin.flight != nil {
				c.detach(w.twin) // the call has its result, and needs no second one
			}
			continue
		}
		c.join(w)
		if next := w.flight; f.state == locked && next.lockedSince.IsZero() {
			next.lockedSince = f.lockedSince // a poll of a call without time does not restart the wait of the others
		}
	}
}

// land ends a flight with a result that was current when the clock showed `asOf`. A call that began later could miss
// a change that its caller has made just before, so it tries again.
func (c *call) land(f *flight, result Result, asOf uint64) {
	f.lockedSince = time.Time{}
	c.end(f, func(w *wait) bool {
		if !c.mayGive(w, result, asOf) {
			return false
		}
		w.take(result)
		return true
	})
}

// mayGive reports whether a result that this call has found is valid for a wait. See land, and Row.Unencoded.
func (c *call) mayGive(w *wait, result Result, asOf uint64) bool {
	return w.call.began < asOf && (result.Unencoded == nil || w.call == c)
}

// take gives the call its result. It keeps what the call itself has seen of the cache.
func (w *wait) take(r Result) {
	mine := w.result()
	r.Hit, r.CacheErr = r.Hit && mine.Hit, cmp.Or(r.CacheErr, mine.CacheErr)
	if w.spare {
		r.CacheErr = cmp.Or(r.CacheErr, errDelayedByOthers)
	}
	*mine = r
}

// fail ends flights after a failed attempt of this call, which gets the error. If `private` is true, the cause was the
// context, a panic or an ID of this call, so all others try again.
//
// Otherwise they try again once, because the cause may have passed. Then they share the error, so that a source that is
// down gets no query from every caller. But a call never gets the error of a query with keys that it has not asked for,
// because one of these may be the cause.
//
// fail reports whether any call has got the error.
func (c *call) fail(flights []*flight, err error, private bool) (told bool) {
	asked := make(map[*call]int)
	for _, f := range flights {
		for _, w := range f.waits {
			asked[w.call]++
			if asked[w.call] == 1 && !private {
				w.call.setbacks++
			}
		}
	}
	again := false // the query has failed before, and all calls would send it once more
	for _, f := range flights {
		c.end(f, func(w *wait) bool {
			again = again || w.retried
			if w.call == c || (!private && w.retried && asked[w.call] == len(flights)) {
				if w.spare && w.twin.flight != nil {
					w.twin = nil // the first wait goes on
				} else {
					w.take(Result{Err: err})
					told = true
				}
				return true
			}
			w.retried = true
			return false
		})
	}
	for _, n := range asked {
		again = again && n == len(flights)
	}
	if again && !private && len(flights) > 1 {
		c.yield(flights)
	}
	return told
}

// yield keeps the keys of a query unlocked until other processes have polled them. It is for a query that has failed
// twice, and that the remaining calls would only repeat. They would hold the locks all the time, and lock out a caller
// of another process who needs only the good rows.
func (c *Cache) yield(failed []*flight) {
	now := time.Now()
	for _, old := range failed {
		if f := c.flights[old.flightKey]; f != nil && f.state == unclaimed && !f.uncached {
			f.lockedSince, f.nextPoll = now, now.Add(maxPause*3/2)
			c.setState(f, locked)
		}
	}
}

// revoke records that the result of a claimed flight will not be stored, because its key was deleted. Calls that began
// before the query stay, so that frequent deletions starve no caller. The others need not wait for it.
func (c *Cache) revoke(f *flight) {
	f.unstored = true
	for _, w := range slices.Clone(f.waits) {
		if w.call.began >= f.queried {
			c.detach(w)
			c.join(w)
		}
	}
}

// touch notes that a flight of the call has changed. The method unlock acts on that.
func (c *Cache) touch(call *call) {
	if !call.isTouched {
		call.isTouched, c.touched = true, append(c.touched, call)
	}
}

// unlock releases Cache.mu. First it lets the touched calls ask for permits, and wakes them. If they did that themselves,
// chance would decide which of them takes over a flight.
func (c *Cache) unlock() {
	defer c.mu.Unlock()
	for len(c.touched) > 0 {
		calls := c.touched
		c.touched = nil
		c.queue.sortForTakeover(calls)
		for _, call := range calls {
			call.askForPermit()
			call.isTouched = false
			select {
			case call.wake <- struct{}{}:
			default:
			}
		}
	}
}
