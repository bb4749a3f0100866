package survey

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A Cluster is the result of a survey. The nodes answer at slightly different times. So during a failover, or while a
// slot changes its owner, a survey can show a slot with two owners or with none.
type Cluster struct {
	Nodes []*Node // sorted by address
	ByID  map[string]*Node

	// Owner holds the master that claims each slot, or nil. If two masters claim a slot, the higher config epoch wins.
	//
	// If no reachable master claims a slot, the owner can be an unreachable node, as reported by the other nodes.
	Owner [hashtag.Slots]*Node

	// Unidentified has the errors of running seeds that did not tell their IDs, at addresses that the cluster does not
	// list. Such a seed may be a member that seems to be down.
	Unidentified error

	voters func() (all int, alive []*Node) // findVoters, once: it compares each master with each node
	quorum func() quorum                   // findQuorum, once
}

// NewCluster builds a Cluster from the information that the given nodes have reported.
func NewCluster(nodes []*Node) *Cluster {
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Or(cmp.Compare(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID)) })
	c := &Cluster{Nodes: nodes, ByID: map[string]*Node{}}
	c.voters, c.quorum = sync.OnceValues(c.findVoters), sync.OnceValue(c.findQuorum)
	for _, n := range nodes {
		c.ByID[n.ID] = n
		if n.Err != nil {
			n.Entry = c.hearsay(n)
		}
		for _, slot := range slotset.Expand(n.Slots) {
			if old := c.Owner[slot]; old == nil || n.Epoch > old.Epoch {
				c.Owner[slot] = n
			}
		}
	}
	for _, n := range nodes {
		if n.Err != nil {
			n.givenUp = len(n.Slots) == 0 && c.Failed(n)
		}
	}
	return c
}

// hearsay returns what the other nodes know about the unreachable node n: one of their CLUSTER NODES entries for n. If
// the entries differ, it chooses the one with the most slots, so that n is not mistaken for a node without slots.
func (c *Cluster) hearsay(n *Node) (best *Entry) {
	for _, other := range c.Nodes {
		if e := other.View[n.ID]; e != nil && (best == nil || slotset.Count(e.Slots) > slotset.Count(best.Slots)) {
			best = e
		}
	}
	return cmp.Or(best, n.Entry)
}

// Where returns the nodes that meet a condition.
func (c *Cluster) Where(holds func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !holds(n) })
}

// Up returns the nodes that answered and are members of the cluster.
func (c *Cluster) Up() []*Node { return c.Where((*Node).Up) }

// Masters returns the masters that are up, including those without slots.
func (c *Cluster) Masters() []*Node {
	return c.Where(func(n *Node) bool { return n.Up() && n.IsMaster() })
}

// Serving returns the masters that are up and have slots.
func (c *Cluster) Serving() []*Node {
	return c.Where(func(n *Node) bool { return n.Up() && n.IsMaster() && len(n.Slots) > 0 })
}

// Replicas returns the master's replicas, except those that are not up.
func (c *Cluster) Replicas(master *Node) []*Node {
	return c.Where(func(n *Node) bool { return n.Up() && n.MasterID == master.ID })
}

// SyncedReplicas returns the replicas that have the data of master.
func (c *Cluster) SyncedReplicas(master *Node) []*Node {
	return slices.DeleteFunc(c.Replicas(master), func(n *Node) bool { return !n.follows(master) })
}

func (n *Node) follows(master *Node) bool {
	return n.Info.Synced() && n.Info["master_replid"] == master.Info["master_replid"]
}

// SlotsOf returns the slots that n owns. If n is nil, it returns the slots that have no owner.
func (c *Cluster) SlotsOf(n *Node) []uint16 {
	return slotset.Where(func(slot uint16) bool { return c.Owner[slot] == n })
}

// Flagged returns the number of nodes whose CLUSTER NODES reply shows n with the given flag, such as "fail".
func (c *Cluster) Flagged(n *Node, flag string) int {
	return len(c.Where(func(other *Node) bool { return other.View[n.ID] != nil && other.View[n.ID].Has(flag) }))
}

// Failed reports whether the cluster itself considers n failed. It is not enough that this process cannot reach n, or
// that a single node cannot. A node that is loading its data has not failed.
//
// The flag FAIL needs a majority of the masters. If the majority is gone, it counts that all other nodes suspect n.
func (c *Cluster) Failed(n *Node) bool {
	witnesses := len(c.Where(func(other *Node) bool { return other != n && other.View[n.ID] != nil }))
	return !n.Loading() && (c.Flagged(n, "fail")+c.Flagged(n, "noaddr") > 0 || (witnesses > 0 && c.Flagged(n, "fail?") == witnesses))
}

// A Shard lists the IDs of a master and its replicas, master first. After a failover, MasterOf uses these IDs to find
// the new master.
type Shard []string

// ShardOf returns the shard of a master.
func (c *Cluster) ShardOf(master *Node) Shard {
	shard := Shard{master.ID}
	for _, n := range c.Where(func(n *Node) bool { return n.MasterID == master.ID }) {
		shard = append(shard, n.ID)
	}
	return shard
}

// MasterOf returns the current master of a shard.
func (c *Cluster) MasterOf(shard Shard) (*Node, error) {
	for _, id := range shard {
		if n := c.ByID[id]; n.Up() && n.IsMaster() {
			return n, nil
		}
	}
	return nil, fmt.Errorf("the shard of node %.8s has no master that answers", shard[0])
}
