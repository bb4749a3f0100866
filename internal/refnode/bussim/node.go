package bussim

import (
	"fmt"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

const (
	ip           = "127.0.0.1"
	firstPort    = 7000
	firstBusPort = 17000
)

// A Node is a simulated server. In each tick, a master accepts one write, and a replica catches up with its master.
type Node struct {
	View    *view.View
	Machine *bus.Machine // nil while the node is down
	Address bus.Address

	// Shard says which shard's data the node holds. It is -1 if the node holds no shard's data. The shards are
	// numbered by their first masters: at the start of the simulation, the master of shard i is Sim.Nodes[i].
	Shard int

	sim       *Sim
	paused    bool
	offset    int64
	contactAt int64
}

// AddNode starts a node that knows no other node.
func (s *Sim) AddNode() *Node {
	i := len(s.Nodes)
	n := &Node{sim: s, Shard: -1, Address: bus.Address{IP: ip, Port: uint16(firstPort + i), BusPort: uint16(firstBusPort + i)}}
	n.start(view.New(view.Node{ID: fmt.Sprintf("%040x", i+1), IP: ip, Port: firstPort + i, BusPort: firstBusPort + i}))
	phase := s.rand.IntN(bus.TickInterval)
	s.Nodes, s.ticks[phase], s.byID[n.ID()] = append(s.Nodes, n), append(s.ticks[phase], n), n
	return n
}

func (n *Node) start(v *view.View) {
	n.View, n.Machine, n.contactAt = v, bus.New(v, n, n.sim.rand.Uint64(), n.sim.now), 0
	n.Machine.Settings.NodeTimeout = n.sim.cfg.NodeTimeout
}

// ID returns the node ID.
func (n *Node) ID() string { return n.View.MyID() }

// Slots returns the slots that the node claims.
func (n *Node) Slots() *view.SlotSet { return n.View.SlotsOf(n.View.Myself()) }

// Master returns the node that n replicates, or nil.
func (n *Node) Master() *Node { return n.sim.byID[n.View.Myself().MasterID] }

// Runs reports whether the node is up and not paused.
func (n *Node) Runs() bool { return n.Machine != nil && !n.paused }

// TakesWrites reports whether the node would accept a write to one of its slots.
func (n *Node) TakesWrites() bool {
	return n.Runs() && n.View.Slots() > 0 && n.View.State() == view.OK && !n.Machine.PausesWrites()
}

// Do calls the function `step`, which may use the Machine and n.View. Then it sends the messages that the Machine has
// produced.
func (n *Node) Do(step func(*bus.Machine)) {
	n.Machine.SetTime(n.sim.now)
	step(n.Machine)
	changes := n.View.TakeChanges()
	if changes.Master != nil {
		n.contactAt = 0
	}
	out := n.Machine.Flush(changes)
	for _, a := range out.Actions {
		n.sim.perform(n, a)
	}
	if n.sim.OnStep != nil {
		n.sim.OnStep(n, out)
	}
}

func (n *Node) replicate() {
	if n.TakesWrites() {
		n.offset++
	} else if m := n.Master(); m != nil && m.Runs() && !n.sim.isCut(m, n) && !n.sim.isCut(n, m) {
		n.Shard, n.offset, n.contactAt = m.Shard, m.offset, n.sim.now
	}
}

// Kill ends the process of the node. The other nodes see their connections close.
func (n *Node) Kill() {
	for _, other := range n.sim.Nodes {
		if other.Machine == nil {
			continue
		}
		for _, l := range other.Machine.Links() {
			if e := l.Conn.(*end).other; e.node == n && e.isOpen() {
				n.sim.close(e)
			}
		}
	}
	n.Machine = nil
	n.Resume()
}

// Restart kills the node, and starts it with its nodes.conf and its data.
func (n *Node) Restart() error {
	n.Kill()
	v, err := view.ParseConfig(n.View.ConfigText())
	if err == nil {
		n.start(v)
	}
	return err
}

// Pause stops the node. Its messages wait until Resume.
func (n *Node) Pause() { n.paused = true }

// Resume lets a paused node continue.
func (n *Node) Resume() {
	n.paused = false
	n.sim.deliverHeld()
}

// HasKeys implements [bus.Data]. The simulation counts writes, but stores no keys.
func (n *Node) HasKeys(uint16) bool { return false }

// Offset implements [bus.Data].
func (n *Node) Offset() int64 { return n.offset }

// MasterContact implements [bus.Data].
func (n *Node) MasterContact() int64 { return n.contactAt }
