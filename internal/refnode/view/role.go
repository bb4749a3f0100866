package view

import "slices"

// Replicate makes this node a replica of the master with the given id, like CLUSTER REPLICATE. hasKeys says
// whether this node has keys. Replicate fails if this node is a master with keys.
func (v *View) Replicate(id string, hasKeys bool) error {
	n, ok := v.byID[id]
	switch {
	case !ok:
		return unknownNode(id)
	case n == v.me:
		return Error("Can't replicate myself")
	case n.IsReplica():
		return Error("I can only replicate a master, not a replica.")
	case v.me.IsMaster() && (v.me.slots > 0 || hasKeys):
		return Error("To set a master the node must be empty and without assigned slots.")
	}
	v.follow(n)
	return nil
}

// BecomeReplica makes this node a replica of the given node, without the checks of [View.Replicate]. This node's slots
// become unassigned.
//
// Nothing happens if the given node is unknown, is this node itself, or is already this node's master.
func (v *View) BecomeReplica(id string) {
	n, ok := v.byID[id]
	if !ok || n == v.me || v.replicates(n) {
		return
	}
	v.unbindAll(v.me)
	v.follow(n)
}

// follow makes this node a replica of n. This node must not have any slots.
func (v *View) follow(n *Node) {
	v.leaveShard(n)
	v.closeSlots()
	v.me.MasterID = n.ID
	v.changes.Master, v.changes.Promoted = n, false
}

// leaveShard is called when this node becomes a replica of n. It records in Changes.Left the slots of the shard that
// this node leaves.
func (v *View) leaveShard(n *Node) {
	if old := v.master(v.me); old != nil && old != n {
		v.changes.Left = slices.AppendSeq(v.changes.Left, v.SlotsOf(old).All())
	}
}

func (v *View) closeSlots() {
	clear(v.migrating)
	clear(v.importing)
}

// CheckFailover returns nil if CLUSTER FAILOVER is possible. Otherwise it returns the error
// for the reply.
func (v *View) CheckFailover(mode FailoverMode) error {
	if v.me.IsMaster() {
		return Error("You should send CLUSTER FAILOVER to a replica")
	}
	master := v.master(v.me)
	if master == nil {
		return Error("I'm a replica but my master is unknown to me")
	}
	if mode == Coordinated && (master.Fail || !master.Connected) {
		return Error("Master is down or failed, please use CLUSTER FAILOVER FORCE")
	}
	return nil
}

// Promote makes this replica a master, without an election. It takes the old master's slots and a new config epoch.
// The view still shows the old master as a master, until that node announces its new role.
//
// Promote does nothing if this node is already a master, or if its master is unknown.
func (v *View) Promote() {
	if old := v.master(v.me); old != v.me && old != nil {
		epoch, _ := v.BumpEpoch()
		v.WinElection(epoch)
	}
}

// WinElection makes this replica a master after it has won the election for the given epoch. It takes all slots of
// its old master, which must be in the view.
func (v *View) WinElection(epoch uint64) {
	slots := v.SlotsOf(v.master(v.me))
	v.RaiseConfigEpoch(v.me, epoch)
	v.becomeMaster()
	for slot := range slots.All() {
		v.bind(slot, v.me)
	}
	v.changes.Announce = true
}

func (v *View) becomeMaster() {
	v.me.MasterID = ""
	v.changes.Master, v.changes.Promoted = nil, true
	v.stateChanged()
}
