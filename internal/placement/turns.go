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

// Turns holds the turns of one call. A turn is the number that selects among equally good nodes. A call takes one turn
// for each shard that it reads. So its reads of one shard go to the same node, in one write and in order.
//
// The zero value has no turns. A Turns is not safe for concurrent use.
type Turns struct {
	last    turn   // most calls read only one shard, and need only this field
	shard   int    // shard of the field `last`
	earlier []turn // indexed by shard
}

type turn struct {
	n     uint32
	taken bool
}

// Of returns the turn of the call for a shard of s.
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

// Explores reports whether ReadNearest uses the last result of Of to measure the latency of an arbitrary node.
func (t *Turns) Explores() bool { return t.last.taken && t.last.n%explore == 0 }

// Reset prepares t for another call.
func (t *Turns) Reset() {
	clear(t.earlier)
	t.last, t.earlier = turn{}, t.earlier[:0]
}
