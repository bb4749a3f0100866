package routing

import (
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A mix sums up requests that are sent together. Its methods say what follows from the requests alone, for the usual call and for an
// exchange alike.
type mix struct {
	traits command.Traits // that any request has
	some   dispatch.Flags // likewise
	lacked dispatch.Flags // that any request lacks
}

func mixOf(q *request) mix { return mix{q.traits, q.Flags, ^q.Flags} }

func (m mix) with(other mix) mix {
	return mix{m.traits | other.traits, m.some | other.some, m.lacked | other.lacked}
}

// writes reports whether some request may change data.
func (m mix) writes() bool { return m.lacked&dispatch.Repeatable != 0 }

// isMovable reports whether the requests may be sent again on another connection.
func (m mix) isMovable() bool { return !m.writes() && m.some&once == 0 }

// isExclusive reports whether some request must not share its connection.
func (m mix) isExclusive() bool { return m.some&dispatch.Exclusive != 0 }

// hasScripts reports whether some request is Distrusted, or has a script.
func (m mix) hasScripts() bool {
	return m.some&dispatch.Distrusted != 0 || m.traits&command.Script != 0
}

// teachesJudge reports whether a reply may show that its script returns data: see command.Judge.NoteReply.
func (m mix) teachesJudge() bool {
	const script = command.Script | command.MayReturnData
	return m.traits&script == script && m.writes()
}

// awaitsPop reports whether a reply outlasts the context: see conn.RequestBatch.PopsEnd.
func (m mix) awaitsPop() bool { return m.writes() && m.traits.OutlastsContext() }

// isPausable reports whether a pause of writes holds one of the reads. Such reads share a connection with the writes.
func (m mix) isPausable() bool { return m.traits&command.Pausable != 0 }

// mayBePaused reports whether a pause of writes holds the requests.
func (m mix) mayBePaused() bool { return m.writes() || m.isPausable() }

// smallLane returns the lane of the requests if they and their replies are small. Of writes, the one with the least certain reply decides.
//
// A command that cannot be repeated shares no connection with plain reads, because a server cuts a connection for what one caller did.
func (m mix) smallLane() node.Lane {
	switch {
	case !m.mayBePaused():
		return node.ReadLane
	case m.traits&command.OpenRead != 0:
		return node.MixedLane
	case m.traits&command.OpenWrite != 0:
		return node.ValueWriteLane
	}
	return node.ShortWriteLane
}

// connFlags returns what a healthy shared connection must know of the requests. exchange.fitToConn adjusts that to any other case.
func (m mix) connFlags() conn.Flags {
	f := conn.Shared | conn.MayOverflow | conn.Awaited
	if m.writes() {
		f |= conn.NeedsIdleCheck | conn.ReturnsData.If(m.traits&command.ReturnsData != 0) | conn.MayPop.If(m.traits&command.OpaqueWrite != 0)
	} else if m.isMovable() {
		f |= conn.Repeatable | conn.OnlyReads
	}
	return f | conn.HasScripts.If(m.hasScripts()) | conn.Ranges.If(m.traits&command.Ranges != 0) |
		conn.WaitsAtSilentNode.If(m.some&waitsAtSilentNode != 0)
}
