package placement

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// A turnCounter counts the calls that have read from one shard. Each shard has its own counter. With a common counter,
// a caller that visits the shards in a fixed order could get the same replica every time.
type turnCounter struct {
	atomic.Uint32
	_ [60]byte // padding, so that each counter has its own cache line
}

// newTurnCounters returns counters with random values, so that short-lived clients do not all begin with the same
// replica.
func newTurnCounters(shards int) []turnCounter {
	counters := make([]turnCounter, shards)
	for i := range counters {
		counters[i].Store(rand.Uint32() / 2)
	}
	return counters
}

// Turns holds the turns of one call. A turn is a value of a shard's round-robin counter, and selects one of several
// equally good nodes. A call takes only one turn for each shard that it reads. So all its reads of that shard go to
// the same node, in one write and in order.
//
// The zero value has no turns. A Turns is not safe for concurrent use.
type Turns struct {
	last    turn   // turn for the shard that was read last; most calls read only one shard, and need no other turn
	shard   int    // shard of the field `last`
	earlier []turn // turns for the other shards that the call has read, indexed by shard
}

type turn struct {
	n     uint32
	taken bool
}

// Of returns the call's turn for the given shard of s. The first call of Of for a shard advances that shard's counter.
func (t *Turns) Of(s *Snapshot, shard int) uint {
	if t.last.taken && t.shard != shard {
		if missing := max(len(s.turns), t.shard+1) - len(t.earlier); missing > 0 {
			t.earlier = slices.Grow(t.earlier, missing)[:len(t.earlier)+missing]
		}
		t.earlier[t.shard], t.last = t.last, t.earlier[shard]
	}
	if t.shard = shard; !t.last.taken {
		t.last = turn{s.turns[shard].Add(1), true}
	}
	return uint(t.last.n)
}

// Explores reports whether the turn that Of returned last is a turn for measuring latency. With such a turn,
// ReadNearest sends the read to an arbitrary node instead of the fastest one.
func (t *Turns) Explores() bool { return t.last.taken && t.last.n%explore == 0 }

// Reset prepares t for another call.
func (t *Turns) Reset() {
	clear(t.earlier)
	t.last, t.earlier = turn{}, t.earlier[:0]
}
