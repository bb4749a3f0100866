package main

import (
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// call holds the result of one call to the cluster.
type call struct {
	shard int // index of the shard
	incr  bool
	took  time.Duration
	err   error
}

// second holds the call counts for a one-second interval. A call belongs to the interval in which it ends.
type second struct {
	ok      []int         // number of successful calls for each shard
	slowest time.Duration // slowest successful call
	failed  map[routing.Outcome]int
	causes  map[string]int
}

// shardStats counts all calls to one shard.
type shardStats struct {
	ok, failed   int
	last         time.Duration // time of the last successful call
	longestPause pause         // longest time without a successful call
}

// pause is a period without a successful call. The field `open` is true if the period lasted until
// the end of the demo.
type pause struct {
	from, to time.Duration
	open     bool
}

func (g pause) length() time.Duration { return g.to - g.from }

// stats counts calls. It is safe for concurrent use.
type stats struct {
	clock clock

	mu       sync.Mutex
	seconds  []second // one entry for each second since the start
	shards   []shardStats
	outcomes map[routing.Outcome]*failedCalls // failed calls by outcome
	stopped  bool                             // the demo has ended
}

// failedCalls counts the failed calls that had the same outcome.
type failedCalls struct{ incrs, gets int }

func newStats(c clock, shards int) *stats {
	return &stats{clock: c, shards: make([]shardStats, shards), outcomes: make(map[routing.Outcome]*failedCalls)}
}

// add counts a call that has just ended. The clock must be read under the lock. Otherwise, while add waits for the
// lock, the current one-second interval could end and be printed without this call.
func (t *stats) add(c call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.clock.now()
	s, shard := t.second(now), &t.shards[c.shard]
	if c.err == nil {
		s.ok[c.shard]++
		s.slowest = max(s.slowest, c.took)
		shard.ok++
		if !t.stopped {
			t.endPause(shard, now)
		}
		return
	}
	outcome := outcomeOf(c.err)
	s.failed[outcome]++
	s.causes[cause(c.err)]++
	shard.failed++
	if t.outcomes[outcome] == nil {
		t.outcomes[outcome] = new(failedCalls)
	}
	if c.incr {
		t.outcomes[outcome].incrs++
	} else {
		t.outcomes[outcome].gets++
	}
}

// second returns the counts for the one-second interval that contains the given time.
func (t *stats) second(now time.Duration) *second {
	for len(t.seconds) <= int(now/time.Second) {
		t.seconds = append(t.seconds, second{
			ok:     make([]int, len(t.shards)),
			failed: make(map[routing.Outcome]int),
			causes: make(map[string]int),
		})
	}
	return &t.seconds[now/time.Second]
}

// endPause ends the shard's current pause. A pause is a period in which no call succeeds. endPause is called when a
// call succeeds, and when the demo ends.
func (t *stats) endPause(s *shardStats, now time.Duration) {
	if g := (pause{s.last, now, t.stopped}); g.length() > s.longestPause.length() {
		s.longestPause = g
	}
	s.last = now
}

// stop ends the measurement of pauses (periods without a successful call). A pause that is still in progress ends now.
// Calls that succeed later do not change the result.
func (t *stats) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	for i := range t.shards {
		t.endPause(&t.shards[i], t.clock.now())
	}
}

// finished returns the counts for the one-second interval with the index i. That interval must be over. The bool is
// false if no call ended in it.
func (t *stats) finished(i int) (s second, any bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s = *t.second(time.Duration(i) * time.Second)
	any = len(s.causes) > 0
	for _, n := range s.ok {
		any = any || n > 0
	}
	return s, any
}
