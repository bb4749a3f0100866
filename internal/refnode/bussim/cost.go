package bussim

import (
	"fmt"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// minTrafficTime is the shortest period over which Measure counts messages, in milliseconds.
const minTrafficTime = 5000

// A Cost holds the bus traffic and the propagation times measured for one cluster size.
type Cost struct {
	// Bytes and Messages are what one node of an idle cluster sends per second, without TCP headers.
	Bytes, Messages float64

	Join    int64 // from CLUSTER MEET until all nodes know the new node
	Fail    int64 // from the death of a master until all nodes have marked it FAIL
	Promote int64 // from the death of a master until all nodes know the new master
}

// Measure simulates a cluster in which each master has one replica. The parameter `nodes` must be at least 6.
func Measure(nodes int, nodeTimeout int64, seed uint64) (c Cost, err error) {
	s := New(Config{Masters: nodes / 2, Replicas: 1, NodeTimeout: nodeTimeout, Seed: seed})
	s.Run(nodeTimeout) // warm up until ping traffic reaches its steady state
	s.Bytes, s.Messages = 0, 0
	period := max(nodeTimeout/2, minTrafficTime)
	s.Run(period)
	nodeSeconds := float64(len(s.Nodes)) * float64(period) / 1000
	c.Bytes, c.Messages = float64(s.Bytes)/nodeSeconds, float64(s.Messages)/nodeSeconds
	err = c.measureNews(s, 40*period)
	return c, err
}

// measureNews kills a master and adds a node at the same moment, and measures how long all nodes take to
// learn of each change.
func (c *Cost) measureNews(s *Sim, limit int64) error {
	start, dead, successor := s.now, s.Nodes[0], s.Nodes[s.cfg.Masters]
	old := s.Nodes[1:]
	added := s.AddNode()
	dead.Kill()
	added.Do(func(m *bus.Machine) { m.Meet(s.Nodes[1].Address) })
	record := func(took *int64, n *Node, holds func(*view.Node) bool) {
		if *took == 0 && allSee(old, n, holds) {
			*took = s.now - start
		}
	}
	if !s.RunUntil(limit, func() bool {
		record(&c.Join, added, (*view.Node).IsMaster)
		record(&c.Fail, dead, func(n *view.Node) bool { return n.Fail })
		record(&c.Promote, successor, (*view.Node).IsMaster)
		return min(c.Join, c.Fail, c.Promote) > 0
	}) {
		return fmt.Errorf("the nodes do not agree within %d ms: %+v", limit, *c)
	}
	return nil
}
