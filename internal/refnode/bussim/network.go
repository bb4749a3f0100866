package bussim

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
)

// An end is one end of a connection. As with TCP, packets on one connection arrive in order, but there is
// no ordering between connections.
type end struct {
	node    *Node
	machine *bus.Machine // the Machine that uses this end; nil if the end is not open
	link    *bus.Link
	other   *end
	lastAt  int64 // arrival time of the last packet that was sent to this end
}

type packetKind int

const (
	open packetKind = iota
	opened
	data
	closed
)

type packet struct {
	kind    packetKind
	to      *end
	message *bus.Message
}

var endpoints = &bus.Endpoints{Local: ip, Remote: ip}

// newConnection creates a connection between two nodes. It returns the end that belongs to the dialled node.
func newConnection(from *Node, l *bus.Link, to *Node) *end {
	ends := &[2]end{{node: from, machine: from.Machine, link: l}, {node: to}}
	ends[0].other, ends[1].other, l.Conn = &ends[1], &ends[0], &ends[0]
	return &ends[1]
}

func (e *end) accept(m *bus.Machine) {
	e.machine, e.link = m, m.Accept(endpoints)
	e.link.Conn = e
}

func (e *end) isOpen() bool { return e.machine != nil && e.machine == e.node.Machine }

func (s *Sim) connectToAll(from *Node) {
	for _, to := range s.Nodes {
		if to != from {
			newConnection(from, from.Machine.Adopt(to.ID()), to).accept(to.Machine)
		}
	}
}

func (s *Sim) perform(n *Node, a bus.Action) {
	switch e, _ := a.Link.Conn.(*end); a.Kind {
	case bus.Dial:
		to := &Node{} // an address without a listener is treated as a node that is down
		if i := int(a.Link.Target().BusPort) - firstBusPort; i >= 0 && i < len(s.Nodes) {
			to = s.Nodes[i]
		}
		s.send(packet{kind: open, to: newConnection(n, a.Link, to)})
	case bus.Send:
		s.Messages++
		s.Bytes += int64(a.Message.Size())
		s.send(packet{data, e.other, a.Message})
	case bus.Close:
		s.close(e)
	}
}

func (s *Sim) close(e *end) {
	e.machine = nil
	s.send(packet{kind: closed, to: e.other})
}

func (s *Sim) send(p packet) {
	p.to.lastAt = max(p.to.lastAt, s.now+1+s.rand.Int64N(s.cfg.MaxDelay))
	due := &s.inFlight[p.to.lastAt%int64(len(s.inFlight))]
	*due = append(*due, p)
}

func (s *Sim) deliverDue() {
	if due := &s.inFlight[s.now%int64(len(s.inFlight))]; len(*due) > 0 {
		for _, p := range *due {
			s.deliver(p)
		}
		clear(*due)
		*due = (*due)[:0]
	}
}

// deliverHeld delivers the packets that were held back by Cut or Pause. If the sender of a packet has closed the
// connection in the meantime, that packet is dropped with a probability of about 50%.
func (s *Sim) deliverHeld() {
	held := s.held
	s.held = nil
	for _, p := range held {
		if lost := !p.to.other.isOpen() && p.to.lastAt%2 == 0; !lost || p.kind == closed {
			s.deliver(p)
		}
	}
}

func (s *Sim) deliver(p packet) {
	switch e, n := p.to, p.to.node; {
	case n.paused || s.isCut(e.other.node, n):
		s.held = append(s.held, p)
	case p.kind == open && n.Machine != nil && e.other.isOpen():
		n.Do(e.accept)
		s.send(packet{kind: opened, to: e.other})
	case !e.isOpen():
		if p.kind != closed {
			s.close(e)
		}
	case p.kind == opened:
		n.Do(func(m *bus.Machine) { m.Connected(e.link) })
	case p.kind == data:
		n.Do(func(m *bus.Machine) { m.Receive(e.link, p.message) })
	default:
		e.machine = nil
		n.Do(func(m *bus.Machine) { m.Disconnected(e.link) })
	}
}

func (s *Sim) isCut(from, to *Node) bool { return len(s.cut) > 0 && s.cut[[2]*Node{from, to}] }

// Cut holds back all packets that the node `from` sends to the node `to`. The opposite direction is not affected.
func (s *Sim) Cut(from, to *Node) { s.cut[[2]*Node{from, to}] = true }

// Isolate cuts both directions between the given nodes and all other nodes.
func (s *Sim) Isolate(group ...*Node) {
	for _, inside := range group {
		for _, outside := range s.Nodes {
			if !slices.Contains(group, outside) {
				s.Cut(inside, outside)
				s.Cut(outside, inside)
			}
		}
	}
}

// Heal undoes all calls of Cut and Isolate.
func (s *Sim) Heal() {
	clear(s.cut)
	s.deliverHeld()
}
