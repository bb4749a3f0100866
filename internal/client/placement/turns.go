package placement

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// A turnCounter is the round-robin counter of one shard. It counts the calls that have read from that shard.
//
// One counter for all shards would not spread the reads. For example, if a caller alternates between two shards, one
// shard would get all even values and therefore always use the same one of its two replicas.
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

// Turns makes sure that all reads of one call use the same node of a shard. These reads can then be sent in one write,
// and stay in order.
//
// Each shard has a round-robin counter, which selects one of several equally good nodes. A value of this counter is
// called a turn. A call gets a turn at its first read from a shard. Turns remembers that value, and reuses it for the
// call's other reads from the shard.
//
// The zero value has no turns. A Turns is not safe for concurrent use.
type Turns struct {
	last    turn   // turn for the most recently read shard; stored apart from the slice `earlier`, because most calls read only one shard
	shard   int    // index of the most recently read shard
	earlier []turn // the call's turns for the other shards that it has read, indexed by shard
}

type turn struct {
	n     uint32
	taken bool
}

// Of returns the call's turn for the given shard of s. The turn is the number that selects the node to read from. At
// the call's first read from a shard, Of takes the next value of the shard's round-robin counter. Later reads from
// that shard get the same value.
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

// Explores reports whether the current read is used to measure latency. ReadNearest sends such a read to an arbitrary
// node instead of the fastest one. The answer depends on the number that the method Of returned last.
func (t *Turns) Explores() bool { return t.last.taken && t.last.n%explore == 0 }

// Reset prepares t for another call.
func (t *Turns) Reset() {
	clear(t.earlier)
	t.last, t.earlier = turn{}, t.earlier[:0]
}
