//go:build integration

package stateful_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The methods in this file disturb the cluster during TestNoValueIsOlderThanPromised.

func (m *model) cut() {
	for range 5 {
		m.steps(10)
		m.wire.cut(m.owner(m.pick().slot))
	}
}

func (m *model) delay() {
	if m.servers != nil {
		m.wire.delayNext(150 * time.Millisecond)
		return
	}
	m.wire.delayNext(time.Duration(m.random.Int64N(int64(7 * time.Second))))
}

func (m *model) owner(slot uint16) string {
	addr, err := m.Owner(m.Context(), slot)
	require.NoError(m.T, err)
	return addr
}

// move picks a random slot and a new master for it. It calls the given function to migrate the slot.
func (m *model) move(migrate func(slot uint16, to string)) {
	slot := m.pick().slot
	to := m.owner(slot)
	for from := to; to == from; {
		to = m.owner(harness.SlotOn(m.random.IntN(3)))
	}
	m.setMigrationEnd(slot, time.Now().Add(time.Hour))
	migrate(slot, to)
	require.NoError(m.T, m.WaitReady())
	m.setMigrationEnd(slot, time.Now())
}

func (m *model) setMigrationEnd(slot uint16, end time.Time) {
	for _, h := range m.keys {
		if h.slot == slot {
			h.update(func() { h.migrates = end })
		}
	}
}

func (m *model) migrate() {
	m.move(func(slot uint16, to string) {
		require.NoError(m.T, m.BeginMigration(m.Context(), slot, to))
		for range 3 {
			m.steps(m.random.IntN(150))
			_, err := m.MoveKeys(m.Context(), slot, 1)
			require.NoError(m.T, err)
		}
		require.NoError(m.T, m.FinishMigration(m.Context(), slot))
	})
}

// moveAtOnce moves a slot, with atomic slot migration if the servers support it.
func (m *model) moveAtOnce() {
	m.move(func(slot uint16, to string) {
		if m.oldMap = m.servers != nil && m.servers.Version().AtLeast(realcluster.Valkey(9, 0), realcluster.Redis(8, 4)); m.oldMap {
			require.NoError(m.T, m.servers.MigrateAtomically(m.Context(), to, slot))
		} else {
			require.NoError(m.T, m.Migrate(m.Context(), slot, to))
		}
	})
}

func (m *model) flush() {
	for _, h := range m.keys {
		h.update(func() { h.writes = append(h.writes, write{deletes: true}) })
	}
	for i := range 3 {
		m.MustDo(m.owner(harness.SlotOn(i)), "flushall")
	}
	for _, h := range m.keys {
		h.update(func() { h.writes[len(h.writes)-1].done = time.Now() })
	}
}

// failOver promotes a replica. On an embedded cluster, there is a 50% chance that it kills the master beforehand.
func (m *model) failOver() {
	master := m.owner(m.pick().slot)
	replica := replicaOf(m.Cluster, master)
	switch {
	case m.servers != nil:
		m.oldMap = true
		require.NoError(m.T, m.servers.Promote(m.Context(), replica))
	case m.random.IntN(2) == 0:
		require.NoError(m.T, m.Faults.Promote(m.Context(), replica))
	default:
		require.NoError(m.T, m.Kill(master))
		require.NoError(m.T, m.Faults.Promote(m.Context(), replica))
		m.steps(50)
		require.NoError(m.T, m.Restart(m.Context(), master))
	}
}

func replicaOf(c *harness.Cluster, master string) string {
	return c.Addrs()[slices.IndexFunc(c.Addrs(), func(addr string) bool {
		role := c.MustDo(addr, "role").([]any)
		return role[0] == "slave" && fmt.Sprintf("%v:%v", role[1], role[2]) == master
	})]
}
