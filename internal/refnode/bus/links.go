package bus

// A Link is a connection to another node. Each pair of nodes has two links, because each node dials the other.
//
// A node sends messages on its outbound link, which is the link that it has dialled. There is one exception: it
// answers a Ping on the same link that delivered the Ping.
type Link struct {
	Conn    any // the driver's own state for this link; opaque to the Machine
	Created int64
	Inbound bool

	closed    bool
	peer      *peer      // nil until the sender on an inbound link is known
	endpoints *Endpoints // only for inbound links
}

// Endpoints are the IP addresses of an accepted connection.
type Endpoints struct{ Local, Remote string }

// Target returns the address of the other node. Call it only on the link of a Dial action.
func (l *Link) Target() Address { return addressOf(l.peer.Node) }

// PeerID returns the ID of the other node. Call it only on links returned by [Machine.Links].
func (l *Link) PeerID() string { return l.peer.ID }

// Links returns the links to known nodes.
func (m *Machine) Links() (links []*Link) {
	for _, p := range m.peers {
		for _, l := range []*Link{p.out, p.in} {
			if l != nil {
				links = append(links, l)
			}
		}
	}
	return links
}

// Accept returns the link for a connection that another node has dialled.
func (m *Machine) Accept(e *Endpoints) *Link {
	return &Link{Created: m.now, Inbound: true, endpoints: e}
}

// Adopt creates the outbound link to the node with the given ID, which must be a known node. It produces no Dial
// action, so the driver must provide the connection. Simulations use Adopt to start with nodes that are already
// connected.
func (m *Machine) Adopt(id string) *Link { return m.newLink(m.byID[id]) }

func (m *Machine) newLink(p *peer) *Link {
	p.out, p.Connected = &Link{Created: m.now, peer: p}, true
	return p.out
}

func (m *Machine) dial(p *peer) {
	m.out.Actions = append(m.out.Actions, Action{Kind: Dial, Link: m.newLink(p)})
}

// Connected tells the Machine that a Dial action has succeeded.
func (m *Machine) Connected(l *Link) {
	switch {
	case l.closed:
	case l.peer.meet:
		m.send(l, m.heartbeat(Meet))
	default:
		m.ping(l.peer)
	}
}

// Disconnected tells the Machine that a Dial action has failed, or that a connection has ended. The Machine dials
// again at the next Tick.
func (m *Machine) Disconnected(l *Link) {
	l.closed = true
	switch p := l.peer; {
	case p == nil:
	case p.out == l:
		p.out, p.Connected, m.calmSince[p.index] = nil, false, 0
	case p.in == l:
		p.in = nil
	}
}

func (m *Machine) close(l *Link) {
	if l != nil {
		m.Disconnected(l)
		m.out.Actions = append(m.out.Actions, Action{Kind: Close, Link: l})
	}
}

// identify returns the sender of a message, or nil if the sender is unknown. If l is a new inbound link, identify
// closes the sender's old inbound link and stores l in its place.
func (m *Machine) identify(l *Link, msg *Message) *peer {
	sender := m.byID[msg.Sender.ID]
	if sender == nil || sender.Handshake {
		return nil
	}
	if l.peer == nil {
		m.close(sender.in)
		sender.in, l.peer = l, sender
	}
	return sender
}
