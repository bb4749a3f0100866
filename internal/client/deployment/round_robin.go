package deployment

import (
	"slices"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/shared/random"
)

// A rotationCounter is the round-robin counter of one shard. It counts the calls that have read from that shard.
//
// One counter for all shards would not spread the reads. For example, if a caller alternates between two shards, one
// shard would get all even values and therefore always use the same one of its two replicas.
type rotationCounter struct {
	atomic.Uint32
	_ [60]byte // padding, so that each counter has its own cache line
}

// newRotationCounters returns counters with random values, so that short-lived clients do not all begin with the same
// replica.
func newRotationCounters(shards int) []rotationCounter {
	counters := make([]rotationCounter, shards)
	for i := range counters {
		counters[i].Store(random.Rand.Uint32() / 2)
	}
	return counters
}

// RoundRobin makes sure that all reads of one call use the same node of a shard. These reads can then be sent in one write,
// and stay in order.
//
// Each shard has a round-robin counter, which selects one of several equally good nodes. A value of this counter is
// called a rotation. A call gets a rotation at its first read from a shard. RoundRobin remembers that value, and reuses it for the
// call's other reads from the shard.
//
// The zero value has no rotations. A RoundRobin is not safe for concurrent use.
type RoundRobin struct {
	last    rotation   // rotation for the most recently read shard; stored apart from the slice `earlier`, because most calls read only one shard
	shard   int        // index of the most recently read shard
	earlier []rotation // the call's rotations for the other shards that it has read, indexed by shard
}

type rotation struct {
	n     uint32
	taken bool
}

// Of returns the call's rotation for the given shard of s. The rotation is the number that selects the node to read from. At
// the call's first read from a shard, Of takes the next value of the shard's round-robin counter. Later reads from
// that shard get the same value.
func (r *RoundRobin) Of(s *Snapshot, shard int) uint {
	if r.last.taken && r.shard != shard {
		if missing := max(len(s.rotations), r.shard+1) - len(r.earlier); missing > 0 {
			r.earlier = slices.Grow(r.earlier, missing)[:len(r.earlier)+missing]
		}
		r.earlier[r.shard], r.last = r.last, r.earlier[shard]
	}
	r.shard = shard
	if !r.last.taken {
		r.last = rotation{s.rotations[shard].Add(1), true}
	}
	return uint(r.last.n)
}

// Explores reports whether the current read is used to measure latency. ReadNearest sends such a read to an arbitrary
// node instead of the fastest one. The answer depends on the number that the method Of returned last.
func (r *RoundRobin) Explores() bool { return r.last.taken && r.last.n%explore == 0 }

// Reset prepares r for another call.
func (r *RoundRobin) Reset() {
	clear(r.earlier)
	r.last, r.earlier = rotation{}, r.earlier[:0]
}
