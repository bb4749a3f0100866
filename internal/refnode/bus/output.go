package bus

import (
	"fmt"
	"net"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// Output is what a Machine wants its driver to do.
type Output struct {
	Actions   []Action   // to be performed in this order
	Published []*Message // pub/sub messages to deliver to this node's subscribers
	Events    []Event    // for the log
}

// An Action is an operation on a link.
type Action struct {
	Kind    ActionKind
	Link    *Link
	Message *Message // for Send
}

// An ActionKind says what to do with a link.
type ActionKind int

// These are the operations on links.
const (
	Dial  ActionKind = iota // connect to Link.Target, and then call Connected or Disconnected
	Send                    // send the message; if the link is still connecting, send it afterwards
	Close                   // close the connection
)

// An Event records a decision that a node has made, for logging.
type Event struct {
	Kind  EventKind
	About Address // the node that the event is about
	Epoch uint64  // the current epoch
}

// An EventKind says what a node has decided.
type EventKind int

// These are the decisions that a Machine reports.
const (
	Meets EventKind = iota
	Suspects
	MarksFailed
	ClearsFailure
	AsksForVotes
	Votes
	Replaces
	Follows
)

var eventTexts = [...]string{
	Meets:         "has met %[1]s",
	Suspects:      "cannot reach %[1]s (PFAIL)",
	MarksFailed:   "knows that %[1]s has failed (FAIL)",
	ClearsFailure: "knows that %[1]s is back",
	AsksForVotes:  "asks for votes to replace %s in epoch %d",
	Votes:         "votes for %s in epoch %d",
	Replaces:      "replaces %s as master in epoch %d",
	Follows:       "replicates %[1]s",
}

// String describes the event. The text has no subject: to get a full sentence, put the name of the node that reported
// the event in front.
func (e Event) String() string {
	return fmt.Sprintf(eventTexts[e.Kind], net.JoinHostPort(e.About.IP, strconv.Itoa(int(e.About.Port))), e.Epoch)
}

func (m *Machine) report(kind EventKind, about *view.Node) {
	m.out.Events = append(m.out.Events, Event{kind, addressOf(about), m.view.CurrentEpoch()})
}

// message returns a new message that describes this node.
func (m *Machine) message(t Type) *Message {
	owner := m.me
	if master := m.master(); master != nil {
		owner = master.Node
	}
	return &Message{
		Type:    t,
		Sender:  Claim{m.me.ID, owner.ConfigEpoch, m.view.SlotsOf(owner)},
		Address: Address{m.Settings.AnnounceIP, uint16(m.me.Port), uint16(m.me.BusPort)},
		Flags:   flagsOf(m.me) | flagMyself, MasterID: m.me.MasterID,
		CurrentEpoch: m.view.CurrentEpoch(), Offset: m.data.Offset(), Down: m.down, Paused: m.PausesWrites() && !m.Writing,
	}
}

// send queues msg for sending on l. If there is no link, the message is dropped.
func (m *Machine) send(l *Link, msg *Message) {
	if l != nil && !l.closed {
		m.Sent[msg.Type]++
		m.out.Actions = append(m.out.Actions, Action{Send, l, msg})
	}
}

func (m *Machine) broadcast(msg *Message) {
	for _, p := range m.peers {
		if !p.Handshake {
			m.send(p.out, msg)
		}
	}
}
