package loader

import (
	"cmp"
	"container/list"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"time"
)

// A queue decides which call may start a load. The right to do so is called a permit. Cache.mu guards the queue, and the
// methods in this file need it, except those for refreshes at its end.
//
// The queue is an adaptive LIFO. Calls get their permits in order, as long as the oldest one has time for a load. If it has
// not, the source is overloaded. In order, each call would then get its permit just before its deadline, and none would
// succeed. So the newest goes first.
type queue struct {
	calls           list.List // of *call, the oldest first
	loads, uncached int       // permits in use; those for the keys of a failed shard count in both

	running  map[flightKey][]*flight // the flights without the cache whose queries have a permit
	borrowed list.List               // of func(), which cancels the query of a refresh so that its permit returns; the newest first

	slow time.Duration // about the longest of the recent queries, even if they were cancelled
	// cancelledAfter is how long the last call without a deadline had waited when it was cancelled. An HTTP server
	// cancels a request when its client gives up, and tells no deadline.
	cancelledAfter time.Duration
}

// record notes the duration of a query. The estimate follows a slow one at once, and returns from it slowly.
func (q *queue) record(took time.Duration) { q.slow = max(took, q.slow+(took-q.slow)/8) }

// timeLeft returns how much longer the call will probably wait.
func (q *queue) timeLeft(c *call, now time.Time) time.Duration {
	switch waited := now.Sub(c.since); {
	case !c.deadline.IsZero():
		return c.deadline.Sub(now)
	case waited < 2*q.cancelledAfter:
		return q.cancelledAfter - waited
	default:
		return math.MaxInt64
	}
}

// hasTime reports whether the call has time even for a slow query.
func (q *queue) hasTime(c *call, now time.Time) bool { return q.timeLeft(c, now) > q.slow*3/2 }

// hasPermit reports whether a permit is free.
func (c *Cache) hasPermit(uncached bool) bool {
	q := &c.queue
	return (c.opts.MaxLoads == 0 || q.loads < c.opts.MaxLoads) && (!uncached || c.opts.MaxUncached == 0 || q.uncached < c.opts.MaxUncached)
}

func (c *Cache) uncachedPermits() int {
	return min(cmp.Or(c.opts.MaxUncached, 8), cmp.Or(c.opts.MaxLoads, math.MaxInt))
}

// crowded reports whether the key of a flight is in so many queries that it may not start another. Without a lock, each
// call needs a query that began after it, so one slow row would take all permits. It gets half of them, and a quarter
// as spares, one for each set of keys that calls are waiting for. All these may contain another row that is slow, so it
// also gets a spare on its own.
func (c *Cache) crowded(f *flight) bool {
	permits := c.uncachedPermits()
	running := c.queue.running[f.row()]
	switch {
	case !f.spare:
		return len(running) >= max(1, permits/2)
	case slices.ContainsFunc(running, func(g *flight) bool { return g.set == f.set }):
		return true
	case f.set != maphash.String(seed, f.key) && len(running) >= max(1, permits/4):
		return true
	}
	return len(running) > 0 && c.permitsOf(f) >= permits-1
}

// mayRideAlong reports whether a crowded key may be part of a query that runs anyway. That leaves permits for its spares,
// and one for other keys. Two permits are too few for that.
func (c *Cache) mayRideAlong(f *flight) bool {
	permits := c.uncachedPermits()
	return !f.spare && (permits <= 2 || c.permitsOf(f) < permits-max(1, permits/4)-1)
}

// permitsOf returns how many permits the key of a flight has, or may still take besides its spares.
func (c *Cache) permitsOf(f *flight) int {
	permits := 1 // for the load that has its lock
	if n := len(c.queue.running[flightKey{key: f.key, alias: f.alias, uncached: true, uncacheable: f.uncacheable}]); n > 0 {
		permits = max(n, c.uncachedPermits()/2)
	}
	return permits + len(c.queue.running[flightKey{key: f.key, alias: f.alias, uncached: true, spare: true}])
}

func (w *wait) needsQuery() bool {
	return w.flight != nil && w.flight.state == unclaimed && !w.call.crowded(w.flight)
}

// askForPermit gives the call a load if it needs one and a permit is free. If none is free, it puts the call in the queue.
func (c *call) askForPermit() {
	needs, onlyUncached := false, true
	for _, w := range c.waits {
		if w.needsQuery() {
			needs, onlyUncached = true, onlyUncached && w.flight.isLimited()
		}
	}
	c.onlyUncached = onlyUncached
	switch {
	case !needs || c.load != nil:
		c.dequeue()
	case c.hasPermit(onlyUncached):
		c.dequeue()
		c.load = &load{call: c, finished: make(chan struct{})}
		c.queue.loads++
		c.load.claim(false)
		c.load.claim(true)
	default:
		if c.place == nil {
			c.place = c.queue.calls.PushBack(c)
		}
		if !c.hasPermit(false) {
			c.queue.reclaim()
		}
	}
}

// reclaim cancels one refresh for each call in the queue. A refresh that is cancelled already, but still has its permit, is one of them.
func (q *queue) reclaim() {
	refresh := q.borrowed.Front()
	for range min(q.calls.Len(), q.borrowed.Len()) {
		refresh.Value.(func())()
		refresh = refresh.Next()
	}
}

func (c *call) dequeue() {
	if c.place != nil {
		c.queue.calls.Remove(c.place)
		c.place = nil
	}
}

// releasePermit passes the permit of a load to the queue. It may be called more than once.
func (l *load) releasePermit() {
	if l.permitReleased {
		return
	}
	wasLast := !l.call.hasPermit(l.uncached)
	c, q := l.call.Cache, &l.call.queue
	l.permitReleased, q.loads = true, q.loads-1
	if l.uncached {
		q.uncached--
	}
	for _, f := range l.flights {
		if next := c.flights[f.row()]; next != nil && next.state == unclaimed && c.crowded(next) {
			for _, w := range next.waits {
				c.touch(w.call)
			}
		}
		q.running[f.row()] = slices.DeleteFunc(q.running[f.row()], func(g *flight) bool { return g == f })
		if len(q.running[f.row()]) == 0 {
			delete(q.running, f.row())
		}
	}
	if wasLast {
		c.passPermits()
	}
}

// passPermits gives the free permits to calls in the queue.
func (c *Cache) passPermits() {
	for c.hasPermit(false) {
		next := c.choose(time.Now())
		if next == nil {
			return
		}
		next.askForPermit()
	}
}

// choose returns the call in the queue that should get a free permit, or nil.
func (c *Cache) choose(now time.Time) (best *call) {
	q := &c.queue
	for e := q.calls.Front(); e != nil; e = e.Next() {
		if oldest := e.Value.(*call); c.hasPermit(oldest.onlyUncached) {
			if q.hasTime(oldest, now) {
				return oldest
			}
			break
		}
	}
	for e := q.calls.Back(); e != nil; e = e.Prev() {
		switch call := e.Value.(*call); {
		case !c.hasPermit(call.onlyUncached):
		case q.hasTime(call, now):
			return call
		case best == nil || q.timeLeft(call, now) > q.timeLeft(best, now):
			best = call
		}
	}
	return best
}

// sortForTakeover puts the calls first that should take over a flight.
//
// After a failed query, these are the calls that have waited for the most failures, so that callers who keep asking for
// a bad row cannot starve the others. Few keys are less likely to include that row. Otherwise the call with the most time
// takes over, because the load may end with its context.
func (q *queue) sortForTakeover(calls []*call) {
	now := time.Now()
	slices.SortFunc(calls, func(a, b *call) int {
		order := cmp.Compare(b.setbacks, a.setbacks)
		if order == 0 && a.setbacks > 0 {
			order = cmp.Compare(len(a.keys), len(b.keys))
		}
		return cmp.Or(order, cmp.Compare(q.timeLeft(b, now), q.timeLeft(a, now)), b.since.Compare(a.since))
	})
}

// hasSparePermit reports whether borrowPermit would succeed now.
func (c *Cache) hasSparePermit() bool {
	c.mu.Lock()
	defer c.unlock()
	return c.hasPermit(false)
}

// borrowPermit takes a permit for a refresh if one is free. When a call needs it, the queue calls `reclaim`, under Cache.mu. The
// function `release` may be called more than once.
func (c *Cache) borrowPermit(reclaim func()) (release func(), ok bool) {
	c.mu.Lock()
	defer c.unlock()
	if !c.hasPermit(false) {
		return nil, false
	}
	c.queue.loads++
	place := c.queue.borrowed.PushFront(reclaim)
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.unlock()
		c.queue.loads--
		c.queue.borrowed.Remove(place)
		c.passPermits()
	}), true
}
