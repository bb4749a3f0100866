package bus

import (
	"cmp"
	"slices"
)

const (
	// orphanDelay is how many milliseconds a master must be without replicas before it counts as orphaned. After a
	// failover, the remaining replicas need some time to switch to the new master. Without the delay, the new master
	// would count as orphaned during that time.
	orphanDelay    = 5000
	orphanInterval = 1000
)

// followChain avoids chains of replicas. If this node's master A has become a replica of B, this node also becomes a
// replica of B.
func (m *Machine) followChain() {
	if master := m.master(); master != nil && master.IsReplica() {
		if next := m.byID[master.MasterID]; next != nil && next.IsMaster() {
			m.view.BecomeReplica(next.ID)
		}
	}
}

// hasReplica reports whether at least one of the selected masters has a replica. A master is selected if the function
// `of` returns true for its ID.
func (m *Machine) hasReplica(of func(masterID string) bool) bool {
	return (m.me.IsReplica() && of(m.me.MasterID)) ||
		slices.ContainsFunc(m.peers, func(p *peer) bool { return p.IsReplica() && of(p.MasterID) })
}

// replicaLeft is called when a replica leaves its master on purpose. If the master has no other replica, we assume
// that the operator wants it to have none. The cluster then does not automatically migrate another replica to this
// master.
func (m *Machine) replicaLeft(masterID string) {
	if master := m.byID[masterID]; master != nil {
		master.wantsReplicas = m.hasReplica(func(id string) bool { return id == masterID })
	}
}

// migrateToOrphan moves this replica to an orphan, which is a master whose replicas have all failed. The replica
// moves only if its current master has enough other replicas.
func (m *Machine) migrateToOrphan() {
	if m.now < m.nextOrphans || m.down || !m.view.Settings().AllowReplicaMigration || m.master() == nil {
		return
	}
	m.nextOrphans = m.now + orphanInterval
	if !m.isSpare() {
		m.nextOrphans = m.now + orphanDelay
		return
	}
	working := map[string]int{m.me.MasterID: 1}
	for _, p := range m.peers {
		if master := m.byID[p.MasterID]; master != nil {
			master.wantsReplicas = true
			if !p.Fail {
				working[master.ID]++
			}
		}
	}
	if orphan := m.findOrphan(working); orphan != nil && m.isFirstToMigrate(working) {
		m.view.BecomeReplica(orphan.ID)
	}
}

// isSpare reports whether this replica could leave its master. That is the case if the master has enough other
// reachable replicas.
func (m *Machine) isSpare() bool {
	others := 0
	for _, p := range m.peers {
		if p.MasterID == m.me.MasterID && !p.Fail && !p.PFail {
			others++
		}
	}
	return others >= max(m.Settings.MigrationBarrier, 1)
}

// findOrphan returns a master that has had no working replica for some time, or nil if there is no such master. The
// map `working` gives the number of working replicas for each master ID.
func (m *Machine) findOrphan(working map[string]int) (orphan *peer) {
	for _, p := range m.peers {
		if !p.wantsReplicas || p.Fail || p.Slots() == 0 || working[p.ID] > 0 {
			p.orphanedAt = 0
			continue
		}
		p.orphanedAt = cmp.Or(p.orphanedAt, m.now)
		if orphan == nil && m.since(p.orphanedAt) > orphanDelay {
			orphan = p
		}
	}
	return orphan
}

// isFirstToMigrate reports whether this replica should be the one to move to an orphaned master.
//
// The candidates come from the shards that have the most working replicas. The candidate with the lowest ID moves.
// All nodes apply the same rule, so they do not need to coordinate.
func (m *Machine) isFirstToMigrate(working map[string]int) bool {
	mine := working[m.me.MasterID]
	return !slices.ContainsFunc(m.peers, func(p *peer) bool {
		theirs := working[p.MasterID]
		return !p.Fail && (theirs > mine || (theirs == mine && p.ID < m.me.ID))
	})
}
