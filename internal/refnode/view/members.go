package view

// Meet adds n to the view. If the view already has a node with that ID, Meet updates that node. The node keeps its
// slots, unless n is a replica. Meet also raises the current epoch to at least n.ConfigEpoch.
//
// Meet does nothing if n is this node, because a node has the best information about itself.
func (v *View) Meet(n Node) {
	if n.ID == v.me.ID {
		return
	}
	known, ok := v.byID[n.ID]
	if !ok {
		known = &Node{ID: n.ID}
		v.insert(known)
	}
	n.ownership = known.ownership
	*known = n
	if n.NoAddr {
		known.IP, known.Port, known.BusPort = "", 0, 0
	}
	if known.IsReplica() {
		v.unbindAll(known)
	}
	v.RaiseEpoch(n.ConfigEpoch)
	v.stateChanged()
}

// SetRole records the role of another node, n. If masterID is empty, n is a master. Otherwise n is a replica of
// the master with that ID. A master that becomes a replica loses its slots.
func (v *View) SetRole(n *Node, masterID string) {
	if n.MasterID == masterID {
		return
	}
	n.MasterID = masterID
	if n.IsReplica() {
		v.unbindAll(n)
	}
	v.stateChanged()
}

// FinishHandshake gives n its real ID, in place of the temporary ID that n had during the handshake.
// The real ID must not be in the view yet.
func (v *View) FinishHandshake(n *Node, id string) {
	if v.replicates(n) {
		v.me.MasterID = id
	}
	v.remove(n)
	n.ID, n.Handshake = id, false
	v.insert(n)
	v.stateChanged()
}

// Remove is like [View.Forget], except that n may be this node's own master.
func (v *View) Remove(n *Node) { v.forget(n) }

// SetHealth sets the failure flags of the node with the given ID. It returns false if the ID is unknown.
//
// pfail means that the node is unreachable from here. fail means that the cluster agrees that the node is down.
func (v *View) SetHealth(id string, pfail, fail bool) (ok bool) {
	n, ok := v.byID[id]
	if !ok {
		return false
	}
	n.PFail, n.Fail = pfail, fail
	v.stateChanged()
	return true
}

// Forget removes the node with the given id, like CLUSTER FORGET. The slots of the removed node become
// unassigned, and its migrations and imports end. Its replicas remain in the view, with an unknown master.
func (v *View) Forget(id string) error {
	n, ok := v.byID[id]
	switch {
	case !ok:
		return unknownNode(id)
	case n == v.me:
		return Error("I tried hard but I can't forget myself...")
	case v.replicates(n):
		return Error("Can't forget my master!")
	}
	v.forget(n)
	return nil
}

func (v *View) forget(n *Node) {
	closeSlotsTo(v.migrating, n)
	closeSlotsTo(v.importing, n)
	v.unbindAll(n)
	v.remove(n)
}

func closeSlotsTo(open map[uint16]*Node, n *Node) {
	for slot, peer := range open {
		if peer == n {
			delete(open, slot)
		}
	}
}

// Reset runs CLUSTER RESET: this node becomes a master without slots, and forgets all other nodes. Pass a newID for a
// hard reset, which also changes the node's ID and sets all epochs to 0.
//
// If the node has keys, a master refuses the reset. A replica accepts it, and must then delete the keys.
func (v *View) Reset(newID string, hasKeys bool) error {
	if v.me.IsMaster() && hasKeys {
		return Error("CLUSTER RESET can't be called with master nodes containing keys")
	}
	for slot := range v.owners {
		v.unbind(uint16(slot))
	}
	if v.me.IsReplica() {
		v.becomeMaster()
		v.changes.Flush = true
	}
	v.closeSlots()
	for _, n := range v.Nodes()[1:] {
		v.forget(n)
	}
	if newID != "" {
		v.rename(newID)
		v.epoch, v.voteEpoch, v.me.ConfigEpoch = 0, 0, 0
	}
	return nil
}

func (v *View) rename(id string) {
	delete(v.byID, v.me.ID)
	v.me.ID = id
	v.byID[id] = v.me
}
