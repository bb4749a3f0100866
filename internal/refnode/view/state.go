package view

import "github.com/slotmesh/slotmesh/hashtag"

// A State is the state of the cluster as one node knows it.
type State int

const (
	OK State = iota + 1
	Fail
)

// String returns "ok" or "fail", as in CLUSTER INFO.
func (s State) String() string {
	if s == OK {
		return "ok"
	}
	return "fail"
}

// State returns OK if this node can reach a majority of the masters that have slots. If the
// settings require full coverage, each slot must also have an owner that has not failed. The
// result is cached until the view changes.
func (v *View) State() State {
	v.updateState()
	if v.heldDown {
		return Fail
	}
	return v.state
}

// InMinority reports whether this node cannot reach a majority of the masters that have slots.
func (v *View) InMinority() bool {
	v.updateState()
	return v.minority
}

// HoldDown(true) makes State return Fail until HoldDown(false) is called.
//
// A master uses HoldDown to refuse clients for a while after it starts or rejoins the cluster. It needs this time to
// find out whether another node has replaced it. The caller must measure the time, because the view has no clock.
func (v *View) HoldDown(hold bool) { v.heldDown = hold }

// stateChanged must be called after every change that affects the result of updateState.
func (v *View) stateChanged() { v.stateKnown = false }

func (v *View) updateState() {
	if v.stateKnown {
		return
	}
	size, reachable := v.majority()
	v.state, v.minority, v.stateKnown = OK, reachable < size/2+1, true
	if v.minority || (v.settings.RequireFullCoverage && !v.covered()) {
		v.state = Fail
	}
}

func (v *View) covered() bool {
	for _, n := range v.nodes {
		if n.slots > 0 && n.Fail {
			return false
		}
	}
	return v.assigned == hashtag.Slots
}

// Size returns the number of masters that have slots. A majority of these masters decides
// about failures and failovers.
func (v *View) Size() int {
	size, _ := v.majority()
	return size
}

// majority returns the number of masters that have slots, and the number of those masters that this node can reach.
func (v *View) majority() (size, reachable int) {
	for _, n := range v.nodes {
		if n.slots == 0 || !n.IsMaster() {
			continue
		}
		size++
		if !n.Fail && !n.PFail {
			reachable++
		}
	}
	return size, reachable
}
