package bus

import (
	"bytes"
	"cmp"
)

// Receive processes a message that has arrived on a link.
func (m *Machine) Receive(l *Link, msg *Message) {
	if l.closed {
		return
	}
	m.Received[msg.Type]++
	if msg.Type == Ping || msg.Type == Meet {
		defer func() { m.send(l, m.heartbeat(Pong)) }() // deferred, so that the Pong reflects the changes that msg causes
	}
	if msg.Type.hasGossip() && !l.Inbound && !m.checkAnswer(l.peer, msg) {
		return
	}
	sender := m.identify(l, msg)
	if l.Inbound && (msg.Type == Ping || msg.Type == Meet) {
		m.learnAddresses(l.endpoints, sender, msg)
	}
	if sender != nil {
		m.receiveFrom(sender, l, msg)
	}
}

// learnAddresses learns the IPs of this node and of the sender from the endpoints of an inbound connection.
// An unknown sender is added only if the message is a Meet, so that two clusters never merge by accident.
func (m *Machine) learnAddresses(e *Endpoints, sender *peer, msg *Message) {
	if msg.Type == Meet || m.me.IP == "" {
		m.me.IP = cmp.Or(m.Settings.AnnounceIP, e.Local)
	}
	if at := senderAddress(msg, e.Remote); sender != nil {
		m.move(sender, at)
	} else if msg.Type == Meet {
		m.beginHandshake(at)
	}
}

func (m *Machine) receiveFrom(sender *peer, l *Link, msg *Message) {
	sender.heardAt = m.now
	// Store the sender's replication offset, unless the offset may be outdated. That can happen on the outbound link,
	// which receives only Pongs: a newer message may already have arrived on the inbound link. So accept an offset
	// from the outbound link only if it is higher than the stored offset.
	if l.Inbound || msg.Offset > sender.Offset {
		sender.Offset = msg.Offset
	}
	m.view.RaiseEpoch(msg.CurrentEpoch)
	switch msg.Type {
	case Ping, Pong, Meet:
		m.receiveHeartbeat(sender, l, msg)
	case Fail:
		if p := m.byID[msg.Subject.ID]; p != nil && !p.Fail {
			m.markFailed(p)
		}
	case Update:
		m.receiveUpdate(msg.Subject)
	case Publish, PublishShard:
		m.out.Published = append(m.out.Published, msg)
	case VoteRequest:
		m.vote(sender, msg)
	case Vote:
		m.countVote(sender, msg)
	case FailoverStart:
		m.pauseFor(sender)
	}
	if msg.Paused && sender == m.master() {
		m.masterHasPaused(msg.Offset)
	}
}

func (m *Machine) receiveHeartbeat(sender *peer, l *Link, msg *Message) {
	sender.NoFailover, sender.Hostname = msg.Flags.hasAny(flagNoFailover), msg.Hostname
	if !m.isOvertaken(sender, msg) {
		if sender.Slots() > 0 && msg.MasterID != "" {
			// The sender was a master and is now a replica, so a failover has happened. Assign the sender's slots to
			// its new master now. Otherwise the slots would have no owner until a message from the new master arrives.
			m.receiveUpdate(Claim{msg.MasterID, msg.Sender.Epoch, msg.Sender.Slots})
		}
		m.view.RaiseConfigEpoch(sender.Node, msg.Sender.Epoch)
		m.setRole(sender, msg.MasterID)
		m.compareSlots(sender, msg.Sender)
	}
	if msg.Type == Pong && !l.Inbound {
		m.receivePong(sender)
	}
	if sender.IsMaster() && msg.Sender.Epoch == m.me.ConfigEpoch {
		m.view.ResolveCollision(sender.ID)
	}
	for i := range msg.Gossip {
		m.receiveGossip(sender, &msg.Gossip[i])
	}
}

// isOvertaken reports whether msg is outdated: this node has already seen a newer slot claim from the same sender.
// Applying such a message could undo a failover in this node's view.
//
// Messages can arrive out of order, because each pair of nodes has two connections.
func (m *Machine) isOvertaken(sender *peer, msg *Message) bool {
	revertsRole := sender.IsMaster() != (msg.MasterID == "") && m.since(sender.roleChangedAt) < m.Settings.NodeTimeout
	return msg.CurrentEpoch < sender.ConfigEpoch || (revertsRole && msg.Sender.Epoch < sender.ConfigEpoch && msg.Sender.Slots.Len() > 0)
}

func (m *Machine) setRole(p *peer, masterID string) {
	old := p.MasterID
	if old == masterID {
		return
	}
	m.view.SetRole(p.Node, masterID)
	p.wantsReplicas, p.roleChangedAt = p.IsMaster(), m.now
	m.replicaLeft(old)
}

// compareSlots compares the slots that the sender claims with this node's view. If the sender is a master, the claim
// is applied to the view. If the claim is outdated, the sender gets an Update message that names the newer owner.
func (m *Machine) compareSlots(sender *peer, claim Claim) {
	owner, known := sender.Node, true
	if sender.IsReplica() {
		owner, known = m.view.Node(sender.MasterID)
	}
	if !known || m.view.Agrees(owner, claim.Slots) {
		return
	}
	if sender.IsMaster() {
		m.applyClaim(sender, claim)
	}
	if newer := m.view.NewerOwner(claim.Slots, claim.Epoch); newer != nil && newer != sender.Node {
		update := m.message(Update)
		update.Subject = Claim{newer.ID, newer.ConfigEpoch, m.view.ClaimedBy(newer)}
		m.send(sender.out, update)
	}
}

func (m *Machine) receiveUpdate(claim Claim) {
	if owner := m.byID[claim.ID]; owner != nil && owner.ConfigEpoch < claim.Epoch {
		m.setRole(owner, "")
		m.applyClaim(owner, claim)
	}
}

func (m *Machine) applyClaim(owner *peer, claim Claim) {
	wasEmpty := owner.Slots() == 0
	m.view.Claim(owner.ID, claim.Epoch, claim.Slots, m.data.HasKeys)
	if wasEmpty && owner.Slots() > 0 && m.hasReplica(func(string) bool { return true }) {
		owner.wantsReplicas = true
	}
}

// Publish sends a PUBLISH message to all nodes. If `sharded` is true, it sends an SPUBLISH message to the nodes of
// this shard instead.
func (m *Machine) Publish(channel, payload []byte, sharded bool) {
	msg := m.message(Publish)
	msg.Channel, msg.Payload = bytes.Clone(channel), bytes.Clone(payload)
	if !sharded {
		m.broadcast(msg)
		return
	}
	msg.Type = PublishShard
	for _, p := range m.peers {
		if cmp.Or(p.MasterID, p.ID) == cmp.Or(m.me.MasterID, m.me.ID) {
			m.send(p.out, msg)
		}
	}
}
