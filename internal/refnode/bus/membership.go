package bus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// banTime is how many milliseconds a node stays banned after CLUSTER FORGET. During this time, gossip about the node
// does not add it again.
const banTime = 60_000

// A peer is another node: its entry in the view, and the state that only the bus needs.
type peer struct {
	*view.Node
	index       int // position in Machine.peers
	out, in     *Link
	reports     map[*peer]int64 // when each master last reported that it cannot reach this peer
	gossipRound int             // value of Machine.round for the last gossip message that mentioned this peer

	createdAt     int64
	heardAt       int64 // when the last message arrived
	roleChangedAt int64
	failedAt      int64
	votedAt       int64 // when we last voted for a replica of this peer
	orphanedAt    int64 // when this master was first seen without a working replica, or 0

	meet          bool // the node was added with CLUSTER MEET, so send it Meet instead of Ping
	wantsReplicas bool // this master is expected to have replicas, so replica migration may move a replica to it
}

func (m *Machine) track(n *view.Node) *peer {
	p := &peer{Node: n, index: len(m.peers), createdAt: m.now, failedAt: m.now}
	m.peers, m.calmSince = append(m.peers, p), append(m.calmSince, 0)
	m.byID[n.ID] = p
	return p
}

func (m *Machine) add(n view.Node, at Address) *peer {
	n.IP, n.Port, n.BusPort = at.IP, int(at.Port), int(at.BusPort)
	m.view.Meet(n)
	added, _ := m.view.Node(n.ID)
	return m.track(added)
}

func (m *Machine) remove(p *peer) {
	m.close(p.out)
	m.close(p.in)
	if m.manual.replica == p {
		m.manual = manualFailover{}
	}
	m.view.Remove(p.Node)
	delete(m.byID, p.ID)
	same := func(other *peer) bool { return other == p }
	m.peers, m.suspects = slices.DeleteFunc(m.peers, same), slices.DeleteFunc(m.suspects, same)
	m.calmSince = slices.Delete(m.calmSince, p.index, p.index+1)
	for i, other := range m.peers {
		other.index = i
		delete(other.reports, p)
	}
	m.replicaLeft(p.MasterID)
}

// randomID returns a random node ID that is not in use. Duplicates must be skipped, because a node that
// restarts with the same seed generates the same IDs again.
func (m *Machine) randomID() string {
	for {
		id := fmt.Sprintf("%016x%016x%08x", m.rand.Uint64(), m.rand.Uint64(), m.rand.Uint32())
		if _, known := m.view.Node(id); !known {
			return id
		}
	}
}

// Meet begins a handshake with the node at the address, like CLUSTER MEET.
func (m *Machine) Meet(at Address) { m.beginHandshake(at).meet = true }

// beginHandshake adds the node at the address under a temporary random ID. The node's first Pong supplies
// its real ID.
func (m *Machine) beginHandshake(at Address) *peer {
	for _, p := range m.peers {
		if p.Handshake && addressOf(p.Node) == at {
			return p
		}
	}
	return m.add(view.Node{ID: m.randomID(), Handshake: true}, at)
}

// checkAnswer checks that a message on an outbound link really comes from the node that was dialled. It returns
// false if the message must be ignored.
func (m *Machine) checkAnswer(dialled *peer, msg *Message) bool {
	id := msg.Sender.ID
	switch known := m.byID[id]; {
	case !dialled.Handshake && known == dialled:
		return true
	case !dialled.Handshake: // a node with a different ID now answers at this address
		m.move(dialled, Address{})
		return false
	case known != nil || id == m.me.ID:
		if known != nil {
			m.move(known, senderAddress(msg, dialled.IP))
		}
		m.remove(dialled)
		return false
	}
	delete(m.byID, dialled.ID)
	m.view.FinishHandshake(dialled.Node, id)
	m.byID[id], dialled.meet = dialled, false
	m.report(Meets, dialled.Node)
	return true
}

func senderAddress(msg *Message, connectionIP string) Address {
	return Address{cmp.Or(msg.Address.IP, connectionIP), msg.Address.Port, msg.Address.BusPort}
}

// move changes the address of a node. The zero Address means that the address is unknown.
func (m *Machine) move(p *peer, to Address) {
	if addressOf(p.Node) != to {
		p.IP, p.Port, p.BusPort, p.NoAddr = to.IP, int(to.Port), int(to.BusPort), to == Address{}
		m.close(p.out)
	}
}

// Forget removes a node, like CLUSTER FORGET.
func (m *Machine) Forget(id string) error {
	if err := m.view.Forget(id); err != nil {
		return err
	}
	maps.DeleteFunc(m.banned, func(_ string, until int64) bool { return until < m.now })
	m.banned[id] = m.now + banTime
	m.remove(m.byID[id])
	return nil
}

// Reset makes this node leave its cluster, like CLUSTER RESET.
func (m *Machine) Reset(hard, hasKeys bool) error {
	id := ""
	if hard {
		id = m.randomID()
	}
	if err := m.view.Reset(id, hasKeys); err != nil {
		return err
	}
	for _, p := range slices.Clone(m.peers) {
		m.remove(p)
	}
	clear(m.banned)
	m.manual, m.election = manualFailover{}, election{}
	return nil
}
