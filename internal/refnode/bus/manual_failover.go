package bus

import "github.com/slotmesh/slotmesh/internal/refnode/view"

// ManualFailoverTime is the timeout of a manual failover in milliseconds, on both the master and the
// replica.
const ManualFailoverTime = 5000

// A manualFailover is the state of CLUSTER FAILOVER. The master pauses writes and sends its final offset. The replica
// asks for votes when it has reached this offset, so no write is lost.
type manualFailover struct {
	endsAt int64 // 0 if there is no manual failover

	replica *peer // on the master: the node that takes over

	// These fields are used on the replica.
	masterPaused bool
	masterOffset int64
	ready        bool // the election may begin
	withoutVotes bool
}

// Failover makes this replica replace its master, like CLUSTER FAILOVER. In Takeover mode the failover is
// complete when Failover returns; in the other modes it has only started.
func (m *Machine) Failover(mode view.FailoverMode) error {
	if err := m.view.CheckFailover(mode); err != nil {
		return err
	}
	m.election = election{}
	m.manual = manualFailover{
		endsAt:       m.now + ManualFailoverTime,
		ready:        mode == view.Force || mode == view.Takeover,
		withoutVotes: mode == view.Takeover || mode == view.Handover,
	}
	if !m.manual.ready {
		m.send(m.master().out, m.message(FailoverStart))
	}
	m.advanceFailover()
	return nil
}

func (m *Machine) takeOver() {
	master := m.master()
	m.view.Promote()
	m.report(Replaces, master.Node)
}

// PausesWrites reports whether this master has paused writes for a manual failover. The master then waits for a
// replica to take over, and the master's replication offset must not change.
func (m *Machine) PausesWrites() bool { return m.manual.replica != nil }

func (m *Machine) pauseFor(replica *peer) {
	if replica.MasterID == m.me.ID && m.me.IsMaster() {
		m.manual = manualFailover{endsAt: m.now + ManualFailoverTime, replica: replica}
		m.ping(replica)
	}
}

func (m *Machine) masterHasPaused(offset int64) {
	if m.manual.endsAt != 0 {
		m.manual.masterPaused, m.manual.masterOffset = true, offset
		m.advanceFailover()
	}
}

func (m *Machine) manualFailoverIsReady() bool {
	f := &m.manual
	f.ready = f.ready || (f.masterPaused && f.masterOffset == m.data.Offset() && m.data.MasterContact() != 0)
	return f.ready && m.now <= f.endsAt // after endsAt the master accepts writes again, so a later failover could lose them
}

func (m *Machine) tickManualFailover() {
	if m.now > m.manual.endsAt {
		m.manual = manualFailover{}
	} else if m.PausesWrites() {
		m.ping(m.manual.replica)
	}
}
