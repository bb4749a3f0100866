package bus

import "github.com/slotmesh/slotmesh/internal/refnode/view"

// maxClockSkew is how many milliseconds a timestamp received in gossip may be ahead of the local clock.
const maxClockSkew = 500

// Announce tells all nodes the role, the slots and the offset of this node.
func (m *Machine) Announce() {
	for _, p := range m.peers {
		if !p.Handshake {
			m.send(p.out, m.heartbeat(Pong))
		}
	}
}

// ping sends a ping to the peer. The node timeout is measured from the oldest unanswered ping. So p.PingSent is
// updated only if no earlier ping is waiting for an answer.
func (m *Machine) ping(p *peer) {
	if p.PingSent == 0 {
		p.PingSent, m.calmSince[p.index] = m.now, 0
	}
	m.send(p.out, m.heartbeat(Ping))
}

// heartbeat returns a Ping, Pong or Meet message. The gossip section of the message describes a random tenth of the
// nodes, and all nodes that are PFAIL.
func (m *Machine) heartbeat(t Type) *Message {
	msg := m.message(t)
	msg.Hostname = m.me.Hostname
	wanted := max(min(max(m.view.Len()/10, 3), len(m.peers)-1), 0)
	msg.Gossip = make([]Gossip, 0, wanted+len(m.suspects))
	m.round++
	for draws := 3 * wanted; draws > 0 && len(msg.Gossip) < wanted; draws-- {
		if p := m.randomPeer(); p != nil && p.gossipRound != m.round && p.isWorthGossip() {
			p.gossipRound = m.round
			msg.Gossip = append(msg.Gossip, p.gossip())
		}
	}
	for _, p := range m.suspects {
		if p.PFail && !p.NoAddr {
			msg.Gossip = append(msg.Gossip, p.gossip())
		}
	}
	return msg
}

// randomPeer picks a random member of the cluster. It returns nil if that member is this node.
func (m *Machine) randomPeer() *peer {
	if i := m.rand.IntN(len(m.peers) + 1); i < len(m.peers) {
		return m.peers[i]
	}
	return nil
}

func (p *peer) isWorthGossip() bool {
	return !p.PFail && !p.Handshake && !p.NoAddr && (p.out != nil || p.Slots() > 0)
}

func (p *peer) gossip() Gossip {
	return Gossip{p.ID, addressOf(p.Node), uint32(p.PingSent / 1000), uint32(p.PongReceived / 1000), flagsOf(p.Node)}
}

func (m *Machine) receiveGossip(sender *peer, g *Gossip) {
	p := m.byID[g.ID]
	if p == nil {
		m.discover(g)
		return
	}
	if g.Flags.hasAny(flagPFail | flagFail) {
		if sender.IsMaster() {
			m.addReport(p, sender)
		}
		return
	}
	delete(p.reports, sender)

	// The sender may have received a pong from p more recently than we have. If so, act as if we had received that
	// pong too. This postpones our next ping to p, which saves messages in a large cluster.
	if pong := 1000 * int64(g.PongReceived); pong > p.PongReceived && pong <= m.now+maxClockSkew &&
		p.PingSent == 0 && m.countReports(p) == 0 {
		p.PongReceived = pong
	}
	if (p.PFail || p.Fail) && !g.Flags.hasAny(flagNoAddr) {
		m.move(p, g.Address) // the sender can reach p but we cannot, so p may have a new address
	}
}

// discover adds a node that appears in received gossip but that this node does not know yet.
func (m *Machine) discover(g *Gossip) {
	if g.ID == m.me.ID || g.Flags.hasAny(flagNoAddr) || m.banned[g.ID] >= m.now {
		return
	}
	n := view.Node{
		ID: g.ID, PFail: g.Flags.hasAny(flagPFail), Fail: g.Flags.hasAny(flagFail), NoFailover: g.Flags.hasAny(flagNoFailover),
	}
	if g.Flags.hasAny(flagReplica) {
		n.MasterID = view.UnknownMaster
	}
	m.report(Meets, m.add(n, g.Address).Node)
}
