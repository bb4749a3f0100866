package deployment

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

const (
	// explore says how often a read is used to measure latency. Every 64th read goes to an arbitrary
	// node instead of the fastest one, so that the latencies of all nodes are known.
	explore = 64

	// decideEvery is the interval between two selections of the fastest node.
	decideEvery = time.Second
)

// nearest returns the index in s.Nodes of the shard's fastest node. It keeps choosing the same node until the latency
// of another node is more than 25% lower. This prevents reads from switching back and forth between similar nodes.
func (s *Snapshot) nearest(shard int, failed *node.Node, rotation uint) int {
	of := s.Shards[shard]
	if rotation%explore == 0 {
		if i := toMeasure(of, failed, rotation/explore); i >= 0 {
			return s.position(shard, i)
		}
	}
	choice := &s.choices[shard]
	at := int(choice.node.Load())
	if !serves(of[at], failed) {
		return s.position(shard, s.fastest(shard, at, failed)) // use another node for this read only; the stored choice does not change
	}
	if now := time.Now().UnixNano(); now >= choice.due.Load() {
		choice.due.Store(now + int64(decideEvery))
		at = s.fastest(shard, at, nil)
		choice.node.Store(int32(at))
	}
	if s.near > 0 {
		at = s.nearby(shard, at, failed, rotation)
	}
	return s.position(shard, at)
}

// nearby spreads reads over the nodes that are almost as fast as the fastest node. A node qualifies if its latency is
// at most s.near above that of the fastest node. The round-robin counter `rotation` picks one of these nodes.
//
// The argument `fastest` and the result are indexes within the shard.
func (s *Snapshot) nearby(shard, fastest int, failed *node.Node, rotation uint) int {
	cost := s.costs(shard, failed)
	limit := cost(fastest) + float64(s.near)
	near := make([]int, 0, 8)
	for i := range s.Shards[shard] {
		if cost(i) <= limit {
			near = append(near, i)
		}
	}
	return near[rotation%uint(len(near))]
}

// toMeasure selects a node whose latency is to be measured. It returns the position of the node in its shard, or -1. It
// prefers nodes that were never measured.
func toMeasure(of []*node.Node, failed *node.Node, rotation uint) int {
	for i, n := range of {
		if n.Latency.Single() == 0 && n.Latency.Batch() == 0 && serves(n, failed) {
			return i
		}
	}
	return best(of, "", failed, rotation)
}

// fastest returns the index of the fastest node in a shard, according to s.costs. The parameter `at` is
// the index of the currently chosen node. That node stays chosen unless another node's latency is more than 25% lower.
func (s *Snapshot) fastest(shard, at int, failed *node.Node) int {
	cost := s.costs(shard, failed)
	best, least := at, cost(at)
	for i := range s.Shards[shard] {
		if c := cost(i); c < least && c < cost(at)*0.75 {
			best, least = i, c
		}
	}
	return best
}

// costs returns a function for ranking the nodes of a shard: cost(i) is the read latency of node i, in nanoseconds. If
// the client has an availability zone, the latency of a node in another zone counts double.
//
// Normally the cost is the latency of single commands. But a node may have been measured only with pipelines, and the
// two kinds of latency cannot be compared. In that case, the cost of every node is its pipeline latency.
func (s *Snapshot) costs(shard int, failed *node.Node) (cost func(i int) float64) {
	of := s.Shards[shard]
	took := (*node.Latency).Single
	if slices.ContainsFunc(of, func(n *node.Node) bool { return n.Latency.Single() == 0 && n.Latency.Batch() > 0 }) {
		took = (*node.Latency).Batch
	}
	return func(i int) float64 {
		if !serves(of[i], failed) {
			return unavailable
		}
		switch t := took(&of[i].Latency); {
		case t == 0:
			return unmeasured
		case s.zone != "" && !of[i].InZone(s.zone):
			return 2 * t
		default:
			return t
		}
	}
}

// These are the costs for two special cases: a node that was never measured, and a node that cannot serve the read.
// Both costs are higher than any real latency in nanoseconds, so such nodes rank last.
const (
	unmeasured  = 1e18
	unavailable = 1e20
)
