package view

import "slices"

// Changes lists the actions that the caller must perform after a [View] has changed.
type Changes struct {
	// Master is set if this node has become a replica or has a new master. The node must start
	// to replicate this master and unblock all blocked clients.
	Master *Node

	// Promoted is set if this node was a replica and has become a master. The node must stop replicating its former
	// master.
	Promoted bool

	// Flush is set if the node must delete all its data. This is necessary after the reset of
	// a replica.
	Flush bool

	// Announce is set if this node has replaced its master, or has finished the import of a slot. The other nodes
	// should be informed at once.
	Announce bool

	// Left lists the slots that have left this node's shard. The node must end the subscriptions to shard channels in
	// these slots. A slot stays in the list even if it has returned to the shard since then.
	Left []uint16

	// Dirty lists the slots that this node has lost to a master with a higher config epoch. It includes only slots that
	// still have keys here. The node must delete those keys.
	Dirty []uint16
}

// TakeChanges returns the changes since the last call of TakeChanges. It must be called after
// every call that may have changed the view.
func (v *View) TakeChanges() Changes {
	c := v.changes
	v.changes = Changes{}
	return c
}

// bind makes the node n the owner of a slot.
func (v *View) bind(slot uint16, n *Node) {
	v.unbind(slot)
	v.owners[slot] = n
	v.assigned++
	n.slots++
	n.set = nil
	v.stateChanged()
}

func (v *View) unbind(slot uint16) {
	owner := v.owners[slot]
	if owner == nil {
		return
	}
	if v.inMyShard(owner) {
		v.changes.Left = append(v.changes.Left, slot)
	}
	v.owners[slot] = nil
	v.unclaimed.Remove(slot)
	v.assigned--
	owner.slots--
	owner.set = nil
	v.stateChanged()
}

func (v *View) unbindAll(owner *Node) {
	for slot := 0; owner.slots > 0; slot++ {
		if v.owners[slot] == owner {
			v.unbind(uint16(slot))
		}
	}
}

// inMyShard reports whether n is this node or the master of this node.
func (v *View) inMyShard(n *Node) bool { return n == v.me || v.replicates(n) }

// replicates returns true if n is the master of this node.
func (v *View) replicates(n *Node) bool { return v.me.IsReplica() && v.me.MasterID == n.ID }

// master returns the master of n. If n is a master, the result is n itself. If n is a replica of an unknown
// node, the result is nil.
func (v *View) master(n *Node) *Node {
	if !n.IsReplica() {
		return n
	}
	return v.byID[n.MasterID]
}

// replicasOf returns the known replicas of the node with the given ID.
func (v *View) replicasOf(id string) []*Node {
	return slices.DeleteFunc(v.Nodes(), func(n *Node) bool { return n.MasterID != id })
}
