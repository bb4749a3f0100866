package view

// CurrentEpoch returns the highest epoch that this node has seen.
func (v *View) CurrentEpoch() uint64 { return v.epoch }

// RaiseEpoch raises the current epoch to the given value. It never lowers the epoch. Redis does the same for every
// message from a known node.
func (v *View) RaiseEpoch(epoch uint64) { v.epoch = max(v.epoch, epoch) }

// RaiseConfigEpoch sets n.ConfigEpoch to `epoch`, unless it is already higher. It raises the view's current epoch in
// the same way.
func (v *View) RaiseConfigEpoch(n *Node, epoch uint64) {
	n.ConfigEpoch = max(n.ConfigEpoch, epoch)
	v.RaiseEpoch(epoch)
}

// UseVote records that this node votes in the current epoch. It returns false if the node has already voted in it.
func (v *View) UseVote() bool {
	unused := v.voteEpoch != v.epoch
	v.voteEpoch = v.epoch
	return unused
}

// BumpEpoch gives this node a new config epoch without an election. If the node already has
// the highest epoch, nothing changes. BumpEpoch returns the config epoch of the node, and
// whether this epoch is new.
func (v *View) BumpEpoch() (epoch uint64, bumped bool) {
	if v.me.ConfigEpoch != 0 && v.me.ConfigEpoch == v.epoch {
		return v.me.ConfigEpoch, false
	}
	return v.newEpoch(), true
}

func (v *View) newEpoch() uint64 {
	v.epoch++
	v.me.ConfigEpoch = v.epoch
	return v.epoch
}

// ResolveCollision checks whether this node and the master with the given id have the same config epoch. If so, the
// node with the smaller ID must take a new epoch. The result is true if this node has taken a new epoch. Every master
// follows this rule, so all masters end up with different epochs.
func (v *View) ResolveCollision(id string) (bumped bool) {
	n, ok := v.byID[id]
	if !ok || !n.IsMaster() || !v.me.IsMaster() || n.ConfigEpoch != v.me.ConfigEpoch || n.ID <= v.me.ID {
		return false
	}
	v.newEpoch()
	return true
}

// SetConfigEpoch sets the config epoch of a new node, as CLUSTER SET-CONFIG-EPOCH does.
func (v *View) SetConfigEpoch(epoch int64) error {
	switch {
	case epoch < 0:
		return errorf("Invalid config epoch specified: %d", epoch)
	case len(v.nodes) > 1:
		return Error("The user can assign a config epoch only when the node does not know any other node.")
	case v.me.ConfigEpoch != 0:
		return Error("Node config epoch is already non-zero")
	}
	v.me.ConfigEpoch = uint64(epoch)
	v.RaiseEpoch(v.me.ConfigEpoch)
	return nil
}

// shownEpoch returns the config epoch that n announces. A replica announces the config epoch
// of its master.
func (v *View) shownEpoch(n *Node) uint64 {
	if master := v.master(n); master != nil {
		return master.ConfigEpoch
	}
	return n.ConfigEpoch
}
