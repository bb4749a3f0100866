package deployment

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/topology"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Snapshot contains a slot map and the nodes of each shard. The shards are in the same order as in Map.Shards.
//
// When a call sends several requests together, package routing uses the same Snapshot for all of them. A Snapshot is
// immutable, except for the fields `choices` and `rotations`.
type Snapshot struct {
	Slots     *slotmap.Map
	Rules     topology.Rules // the creator sets them before it shares the Snapshot
	Masters   []*node.Node
	replicas  [][]*node.Node
	Shards    [][]*node.Node    // for each shard: the master, then its replicas
	Nodes     []*node.Node      // all nodes: first the masters, then the replicas, shard by shard
	first     []int             // for each shard, the position of its first replica in Nodes
	Index     map[string]int    // maps the address of a master to its position in Masters
	zone      string            // availability zone of the callers
	choices   []choice          // for each shard, the node that ReadNearest uses
	rotations []rotationCounter // round-robin counters, one for each shard
	near      time.Duration     // Config.NearestTolerance: a node gets reads if it is at most this much slower than the fastest node
}

// A choice says which node of a shard ReadNearest uses.
type choice struct {
	node atomic.Int32 // 0 is the master, i is the i-th replica
	due  atomic.Int64 // when to choose the node again, in Unix nanoseconds
}

// NewSnapshot creates a Snapshot for a slot map. It calls the function `at` to get the Node for each address and role.
func NewSnapshot(slots *slotmap.Map, zone string, near time.Duration, at func(node.Endpoint) *node.Node) *Snapshot {
	shards := slots.Shards()
	s := &Snapshot{
		Slots:     slots,
		Masters:   make([]*node.Node, 0, len(shards)),
		replicas:  make([][]*node.Node, 0, len(shards)),
		first:     make([]int, 0, len(shards)),
		Index:     make(map[string]int, len(shards)),
		zone:      zone,
		near:      near,
		rotations: newRotationCounters(len(shards)),
		choices:   make([]choice, len(shards)),
	}
	for i := range shards {
		n := at(node.Endpoint{Addr: shards[i].Master.Addr})
		s.Index[n.Addr] = i
		s.Masters = append(s.Masters, n)
	}
	s.Nodes = slices.Clone(s.Masters)
	for i := range shards {
		s.first = append(s.first, len(s.Nodes))
		for _, r := range shards[i].Replicas {
			s.Nodes = append(s.Nodes, at(node.Endpoint{Addr: r.Addr, Replica: true}))
		}
	}
	for i := range shards { // take the subslices only now, because append in the loop above may have reallocated s.Nodes
		replicas := s.Nodes[s.first[i] : s.first[i]+len(shards[i].Replicas)]
		s.replicas = append(s.replicas, replicas)
		s.Shards = append(s.Shards, append([]*node.Node{s.Masters[i]}, replicas...))
	}
	return s
}

// Has returns true if the slot map still contains the node n with the same role.
func (s *Snapshot) Has(n *node.Node) bool { return slices.Contains(s.Nodes, n) }

// position converts an index within a shard to an index in s.Nodes. Within a shard, 0 is the master, and the replicas
// follow.
func (s *Snapshot) position(shard, i int) int {
	if i == 0 {
		return shard
	}
	return s.first[shard] + i - 1
}

// WithoutZone returns the nodes whose zone is unknown.
func (s *Snapshot) WithoutZone() (unknown []*node.Node) {
	for _, n := range s.Nodes {
		if !n.KnowsZone() {
			unknown = append(unknown, n)
		}
	}
	return unknown
}
