package deployment

import (
	"math/bits"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/random"
)

// ReadFrom says which nodes of a shard get the reads.
type ReadFrom uint8

// These constants have the same values and meanings as those of routing.ReadFrom.
const (
	ReadMaster ReadFrom = iota
	ReadReplica
	PreferReplica
	PreferMaster
	ReadNearest
	ReadRandom
	PreferZone
)

// Tried describes the earlier attempts of a read. It is the zero value at the first attempt.
type Tried struct {
	Failed  *node.Node // node of the last attempt, or nil
	Retries int
}

// Reader chooses the node that gets a read. It returns the position of this node in s.Nodes, or -1 if there is none.
//
// If several replicas are equally good, the counter value `rotation` picks one of them, round-robin. See RoundRobin.
func (s *Snapshot) Reader(shard int, from ReadFrom, tried Tried, rotation uint) int {
	replicas := s.replicas[shard]
	failed := tried.Failed
	switch {
	case from == ReadNearest:
		return s.nearest(shard, failed, rotation)
	case from == ReadRandom:
		return s.position(shard, max(0, best(s.Shards[shard], "", failed, uint(random.Rand.Uint32()))))
	case from == PreferZone:
		return s.position(shard, max(0, best(s.Shards[shard], s.zone, failed, rotation)))
	case serves(s.Masters[shard], failed) &&
		(from == PreferMaster || (from == PreferReplica && tried.Retries >= len(replicas))):
		return shard
	}
	if i := best(replicas, s.zone, failed, rotation); i >= 0 {
		return s.first[shard] + i
	}
	switch {
	case from != ReadReplica:
		return shard
	case len(replicas) == 0:
		return -1
	default:
		return s.first[shard] + int(rotation%uint(len(replicas))) // if this replica is unavailable, the read waits for it
	}
}

// Preferred returns the position in s.Nodes of the shard's node whose address is wanted, or -1 if no such node takes the
// read.
func (s *Snapshot) Preferred(shard int, wanted func(addr string) bool, tried Tried) int {
	for i, n := range s.Shards[shard] {
		if wanted(n.Addr) && serves(n, tried.Failed) {
			return s.position(shard, i)
		}
	}
	return -1
}

// serves reports whether a read may go to n. The result is false if n is unavailable, has recently refused a read, or
// has failed in the previous attempt.
//
// If n is unavailable, calling serves also makes the client keep probing n.
func serves(n, failed *node.Node) bool { return n.TakesReads() && n != failed }

// best returns the index of a node that can serve the read, or -1 if there is none. It prefers nodes in the given
// zone. If several nodes are equally good, the parameter `rotation` selects one of them. Only the first 64 nodes are
// considered.
func best(of []*node.Node, zone string, failed *node.Node, rotation uint) int {
	var good, near uint64 // bit i represents the node at position i
	for i, n := range of[:min(len(of), 64)] {
		if !serves(n, failed) {
			continue
		}
		good |= 1 << i
		if zone != "" && n.InZone(zone) {
			near |= 1 << i
		}
	}
	if near != 0 {
		good = near
	}
	if good == 0 {
		return -1
	}
	for range rotation % uint(bits.OnesCount64(good)) {
		good &= good - 1 // clears the lowest bit
	}
	return bits.TrailingZeros64(good)
}
