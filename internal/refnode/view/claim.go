package view

// Claim handles a master's announcement that it owns the given slots. Pass that master's ID and config epoch. Claims
// from this node or from an unknown node are ignored.
//
// A claimed slot goes to the announcing master in each of these cases:
//   - The slot has no owner.
//   - The current owner no longer claims the slot.
//   - The current owner has a lower config epoch.
//
// The exception is a slot that this node is importing: its owner does not change.
//
// hasKeys reports whether this node has keys in a slot. If this node loses a slot with keys, the slot is added to
// Changes.Dirty, so that the node deletes the keys.
//
// If this node's shard loses its last slot, this node normally becomes a replica of the announcing master.
// Changes.Dirty is not needed then. See finishClaim.
func (v *View) Claim(id string, epoch uint64, slots *SlotSet, hasKeys func(slot uint16) bool) {
	claimant, ok := v.byID[id]
	if !ok || claimant == v.me {
		return
	}
	claimant.ConfigEpoch = max(claimant.ConfigEpoch, epoch)
	v.RaiseEpoch(epoch)

	loser := v.master(v.me)
	taken, dirty := 0, []uint16(nil)
	owned := v.SlotsOf(claimant)
	v.markUnclaimed(claimant, owned, slots)
	for slot := range slots.Without(owned) {
		if owner := v.owners[slot]; v.losesSlot(slot, epoch) {
			if owner != nil && owner == loser {
				taken++
			}
			if owner == v.me && hasKeys(slot) {
				dirty = append(dirty, slot)
			}
			v.bind(slot, claimant)
		}
	}
	v.finishClaim(claimant, loser, taken, slots.Len(), dirty)
}

// losesSlot reports whether a claim with the given epoch would give the slot a new owner.
func (v *View) losesSlot(slot uint16, epoch uint64) bool {
	if v.importing[slot] != nil {
		return false
	}
	owner := v.owners[slot]
	return owner == nil || v.unclaimed.Has(slot) || owner.ConfigEpoch < epoch
}

// markUnclaimed updates v.unclaimed for the slots of one node. A slot is unclaimed if this view lists the node as its
// owner, but the node's latest announcement does not include the slot.
func (v *View) markUnclaimed(owner *Node, owned, claimed *SlotSet) {
	if owner.disowns {
		for slot := range owned.All() {
			v.unclaimed.Remove(slot)
		}
	}
	owner.disowns = false
	for slot := range owned.Without(claimed) {
		v.unclaimed.Add(slot)
		owner.disowns = true
	}
}

// NewerOwner looks for a node that claims one of the slots and has a config epoch above the given epoch. It returns
// nil if there is no such node.
func (v *View) NewerOwner(slots *SlotSet, epoch uint64) *Node {
	for slot := range slots.All() {
		if owner := v.owners[slot]; owner != nil && owner.ConfigEpoch > epoch && !v.unclaimed.Has(slot) {
			return owner
		}
	}
	return nil
}

// finishClaim updates the role of this node after the node `claimant` has claimed slots. The other arguments are:
//   - `loser`: the master of this node's shard
//   - `taken`: the number of slots that `loser` has lost to `claimant`
//   - `claimed`: the total number of slots in the claim
func (v *View) finishClaim(claimant, loser *Node, taken, claimed int, dirty []uint16) {
	deposed := taken > 0 && loser.slots == 0 && (v.settings.AllowReplicaMigration || claimed == taken)
	switch grand := v.grandMaster(); {
	case deposed:
		v.follow(claimant)
	case grand != nil:
		v.follow(grand)
	default:
		v.changes.Dirty = append(v.changes.Dirty, dirty...)
	}
}

// grandMaster returns the master of this node's master, or nil if there is none.
//
// It also returns nil if this node and its master are replicas of each other. An operator has to repair such a cycle.
func (v *View) grandMaster() *Node {
	master := v.byID[v.me.MasterID]
	if master == nil {
		return nil
	}
	grand := v.byID[master.MasterID]
	if grand == v.me {
		return nil
	}
	return grand
}
