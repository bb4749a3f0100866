package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// callTimeout is the deadline of each call.
const callTimeout = time.Second

// callerKind says when calls start, and which shards they use.
type callerKind string

const (
	pinned   callerKind = "pinned"   // callers in a loop; each uses one shard
	unpinned callerKind = "unpinned" // callers in a loop; each call uses a random shard
	arrivals callerKind = "arrivals" // calls start at a fixed rate; each uses a random shard
)

// A load runs the callers of a trial.
type load struct {
	client  counterClient
	kind    callerKind
	log     *callLog
	stopped atomic.Bool
	done    sync.WaitGroup

	mu      sync.Mutex
	callers []*caller // guarded by mu while calls arrive
	idle    []*caller // callers that can take the next arrival; guarded by mu
}

// A caller makes one call after the other.
type caller struct {
	counters countersByShard // counters that no other caller uses
	shard    int             // the only shard that this caller uses, if callers are pinned to shards
	// since is the time at which the current call began, measured from the start of the log.
	// It is 0 while no call is running.
	since atomic.Int64
	calls uint
}

func startLoad(ctx context.Context, client counterClient, kind callerKind, perSec int, counters []countersByShard) *load {
	l := &load{client: client, kind: kind, log: newCallLog()}
	if kind == arrivals {
		l.done.Go(func() { l.startArrivals(ctx, perSec, counters) })
		return l
	}
	for i, own := range counters {
		l.callers = append(l.callers, &caller{counters: own, shard: i % shards})
	}
	for _, c := range l.callers {
		l.done.Go(func() {
			for !l.stopped.Load() && ctx.Err() == nil {
				l.call(ctx, c)
			}
		})
	}
	return l
}

// startArrivals starts calls at a fixed rate until the load stops.
func (l *load) startArrivals(ctx context.Context, perSec int, counters []countersByShard) {
	for range worker.Arrivals(float64(perSec)) {
		if l.stopped.Load() || ctx.Err() != nil {
			return
		}
		c := l.takeCaller(counters)
		l.done.Go(func() {
			l.call(ctx, c)
			l.mu.Lock()
			defer l.mu.Unlock()
			l.idle = append(l.idle, c)
		})
	}
}

// takeCaller returns an idle caller, or else a new one. Concurrent calls cannot share a caller, because the check of
// increments allows only one call at a time for each counter. The first callers are always new, so that the load uses
// the slots of all given counters.
func (l *load) takeCaller(counters []countersByShard) *caller {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.callers)
	if n >= len(counters) && len(l.idle) > 0 {
		c := l.idle[0]
		l.idle = l.idle[1:]
		return c
	}
	c := &caller{counters: counters[n%len(counters)].inSameSlots(n)}
	l.callers = append(l.callers, c)
	return c
}

// stop tells the callers to stop, and waits until their last calls have returned.
func (l *load) stop() {
	l.stopped.Store(true)
	l.done.Wait()
}

// call makes the next call of a caller. Calls of INCR and GET alternate.
func (l *load) call(ctx context.Context, c *caller) {
	counter := c.nextCounter(l.kind)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	begin := l.log.now()
	c.since.Store(int64(begin))
	l.log.addStart(counter.shard, begin)
	var err error
	if c.calls++; c.calls%2 == 1 {
		err = l.increment(ctx, counter)
	} else {
		err = l.client.get(ctx, counter.key)
	}
	end := l.log.now()
	c.since.Store(0)
	if err == nil {
		l.log.addSuccess(counter.shard, end)
	} else {
		l.log.addFailure(failure{counter.shard, begin, end, err, ctx.Err() != nil})
	}
}

func (c *caller) nextCounter(kind callerKind) *counter {
	shard := c.shard
	if kind != pinned {
		shard = rand.IntN(shards)
	}
	return c.counters[shard][c.calls/2%countersPerCaller]
}

func (l *load) increment(ctx context.Context, c *counter) error {
	value, err := l.client.incr(ctx, c.key)
	switch {
	case err == nil:
		c.acknowledge(value)
	case l.client.notExecuted(err):
		c.counts.refused++
	default:
		c.addUnknown()
	}
	return err
}

// oldestCall returns the start time of the oldest call that is still running, or the current time
// if there is none.
func (l *load) oldestCall() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := l.log.now()
	for _, c := range l.callers {
		if since := time.Duration(c.since.Load()); since > 0 {
			oldest = min(oldest, since)
		}
	}
	return oldest
}
