package routing

import (
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// avoidBugs borrows a connection if the requests would meet a bug of their server on a shared one: see node.Bugs. The server's
// version and the kind of command decide, because the sizes of earlier replies predict nothing.
//
// One address can lead to different servers, so the bugs are those of the shared connection. While that connection is still
// opening, the bugs of the last connection apply. Otherwise the requests would wait for two dials in a row.
func (e *exchange) avoidBugs() {
	if e.err != nil || e.Use != node.Shared {
		return
	}
	var bugs node.Bugs
	if e.Conn != nil {
		bugs = e.Conn.Server.Bugs
	} else {
		bugs, _ = e.Node.Pool.LastBugs()
	}
	if !e.mayMeet(bugs) {
		return
	}
	mayLeave := e.mayLeaveLane() || (e.Lane >= node.TrackedLane && e.owner.mayCrash(bugs))
	if mayLeave && e.owner.meets(e.mix, e.Node, e.Lane, bugs) {
		e.Release()
		e.unshare()
		e.offerToShareRecord(bugs)
		e.err = e.Try()
	}
}

// unshare makes requests that could share a connection borrow one, from the pool that PoolSize limits.
func (e *exchange) unshare() {
	e.Use, e.mayOverflow = node.Unshared, false
	e.IsPipeline = e.hasSiblings() || len(e.requestBatch.Ends) > 1
	if e.Lane >= node.TrackedLane {
		e.Use, e.IsPipeline = node.Tracking, false
	}
}

// mayMeet reports whether the server has a bug that concerns requests of this kind at all.
func (m mix) mayMeet(bugs node.Bugs) bool {
	return bugs.CrashesAtPiledReplies || (bugs.CutsPiledReplies && m.writes()) || (bugs.KeepsLineBreaks && m.hasScripts())
}

// meets reports whether the requests would meet a bug on a shared connection of their lane.
func (es *exchanges) meets(m mix, n *node.Node, lane node.Lane, bugs node.Bugs) bool {
	mayCrash, mayLoseData := es.mayCrash(bugs), bugs.CutsPiledReplies && m.writes()
	switch {
	case bugs.KeepsLineBreaks && m.hasScripts() && (bugs.HidesForgery || n.Pool.IsolatesScripts()):
		return true
	case (!mayCrash && !mayLoseData) || lane == node.ShortWriteLane || !es.mayPileUp(m.traits):
		return false
	}
	if mayCrash {
		es.notices.NoteCrash()
	}
	return true
}

func (es *exchanges) mayCrash(bugs node.Bugs) bool {
	return bugs.CrashesAtPiledReplies && !es.smallValues
}

// mayPileUp reports whether the reply to a request with these traits may be long. The earlier replies of a script prove nothing, unless
// the user has vouched for them.
func (es *exchanges) mayPileUp(traits command.Traits) bool {
	if es.smallValues {
		return traits&command.ReturnsData != 0
	}
	return traits&command.MayReturnData != 0
}
