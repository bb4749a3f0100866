package view

import "github.com/slotmesh/slotmesh/internal/refnode/cstring"

// SetSlot runs CLUSTER SETSLOT. args must have at least two elements, and args[0] is the slot. The function hasKeys
// reports whether this node has keys in a slot. Errors have the type [Error].
func (v *View) SetSlot(args [][]byte, hasKeys func(slot uint16) bool) error {
	if err := v.checkSetSlot(); err != nil {
		return err
	}
	slot, err := parseSlot(args[0])
	if err != nil {
		return err
	}
	action, id := args[1], ""
	if len(args) == 3 {
		id = string(args[2])
	}
	switch {
	case len(args) == 3 && equalsWord(action, "migrating"):
		return v.SetMigrating(slot, id)
	case len(args) == 3 && equalsWord(action, "importing"):
		return v.SetImporting(slot, id)
	case len(args) == 2 && equalsWord(action, "stable"):
		return v.SetStable(slot)
	case len(args) == 3 && equalsWord(action, "node"):
		return v.SetNode(slot, id, hasKeys(slot))
	default:
		return Error("Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
	}
}

func (v *View) checkSetSlot() error {
	if v.me.IsReplica() {
		return Error("Please use SETSLOT only with masters.")
	}
	return nil
}

// SetMigrating marks a slot of this node as migrating. The target is the master with the given
// id.
func (v *View) SetMigrating(slot uint16, id string) error {
	if err := v.checkSetSlot(); err != nil {
		return err
	}
	if v.owners[slot] != v.me {
		return errorf("I'm not the owner of hash slot %d", slot)
	}
	peer, err := v.setSlotMaster(id)
	if err != nil {
		return err
	}
	v.migrating[slot] = peer
	return nil
}

// SetImporting marks a slot of another node as importing. The source is the master with the
// given id.
func (v *View) SetImporting(slot uint16, id string) error {
	if err := v.checkSetSlot(); err != nil {
		return err
	}
	if v.owners[slot] == v.me {
		return errorf("I'm already the owner of hash slot %d", slot)
	}
	peer, err := v.setSlotMaster(id)
	if err != nil {
		return err
	}
	v.importing[slot] = peer
	return nil
}

func (v *View) setSlotMaster(id string) (*Node, error) {
	n, ok := v.byID[id]
	if !ok {
		return nil, errorf("I don't know about node %s", cstring.Of(id))
	}
	return n, checkTarget(n)
}

func checkTarget(n *Node) error {
	if n.IsReplica() {
		return Error("Target node is not a master")
	}
	return nil
}

// SetStable ends the migration or the import of a slot.
func (v *View) SetStable(slot uint16) error {
	if err := v.checkSetSlot(); err != nil {
		return err
	}
	v.closeSlot(slot)
	return nil
}

func (v *View) closeSlot(slot uint16) {
	delete(v.migrating, slot)
	delete(v.importing, slot)
}

// SetNode assigns the slot to the master with the given id. Set hasKeys if this node has keys in the slot.
//
// If this node loses its last slot, it becomes a replica of the new owner, unless Settings.AllowReplicaMigration is
// false.
//
// If this node receives a slot that it was importing, it gets a new config epoch. The node must announce the new epoch
// to the cluster.
func (v *View) SetNode(slot uint16, id string, hasKeys bool) error {
	if err := v.checkSetSlot(); err != nil {
		return err
	}
	n, ok := v.byID[id]
	if !ok {
		return unknownNode(id)
	}
	if err := checkTarget(n); err != nil {
		return err
	}
	leaves := v.owners[slot] == v.me && n != v.me
	if leaves && hasKeys {
		return errorf("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot)
	}
	if !hasKeys {
		delete(v.migrating, slot)
	}
	v.bind(slot, n)
	if leaves && v.me.slots == 0 && v.settings.AllowReplicaMigration {
		v.follow(n)
	}
	if n == v.me && v.importing[slot] != nil {
		v.finishImport(slot)
	}
	return nil
}

// finishImport gives this node a higher config epoch, so that the other nodes accept this node as
// the new owner of the slot.
func (v *View) finishImport(slot uint16) {
	v.BumpEpoch()
	delete(v.importing, slot)
	v.changes.Announce = true
}
