//go:build integration

package admin_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// With the lower epoch, one ping of the source during SETSLOT NODE takes the replicas from their master.
func TestReplicasKnowTheHigherEpochOfANewMasterBeforeItsFirstSlot(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	t.Run("closed slot", func(t *testing.T) { moveFirstSlot(t, false) })
	t.Run("interrupted move", func(t *testing.T) { moveFirstSlot(t, true) })
}

func moveFirstSlot(t *testing.T, interrupted bool) {
	t.Parallel()
	b := shape{Masters: 3, Spares: 3}.Real(t)
	source, master, replicas := b.Masters[0], b.Spares[0], b.Spares[1:]
	b.Apply(b.Admin.AddNode(b.Context(), master, ""))
	for _, replica := range replicas {
		b.Apply(b.Admin.AddNode(b.Context(), replica, master))
	}
	b.Do(source, "CLUSTER", "BUMPEPOCH") // as after a failover: AddNode has given the new master a higher one
	check := b.Fill(testbed.KeysIn(1, 3))
	if interrupted {
		b.AwaitReplicas()
		b.Open(0, source, master, testbed.Key(0, 0))
	}
	a := b.Before(1, "NODE", func() {
		for _, replica := range replicas {
			assert.Greater(t, b.Epoch(replica, master), b.Epoch(source, source))
		}
	})
	b.Apply(a.Reshard(b.Context(), master, firstSlots(1), keyByKey))
	check()
}

func TestFirstSlotMovesWithANoteIfTheEpochMayNotBeRaised(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 1, Spares: 2, Config: []string{"cluster-allow-replica-migration no"}}.Real(t)
	check, master := b.Fill(testbed.KeysIn(1, 3)), b.Spares[0]
	b.Apply(b.Admin.AddNode(b.Context(), master, ""))
	b.Apply(b.Admin.AddNode(b.Context(), b.Spares[1], master))
	b.Do(master, "ACL", "SETUSER", "default", "-cluster|bumpepoch")
	notes := b.Apply(b.Admin.Reshard(b.Context(), master, firstSlots(1), keyByKey))
	require.NotEmpty(t, notes)
	require.Regexp(t, "may leave it.*NOPERM.*bumpepoch", notes[0].Note)
	check()
}

func TestMoveNamesAReplicaThatLeavesANewMaster(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 1, Spares: 3, Config: []string{"cluster-allow-replica-migration no"}}.Real(t) // only the test moves a replica
	check, master, leaver := b.Fill(testbed.KeysIn(2, 3)), b.Spares[0], b.Spares[1]
	b.Apply(b.Admin.AddNode(b.Context(), master, ""))
	for _, replica := range b.Spares[1:] {
		b.Apply(b.Admin.AddNode(b.Context(), replica, master))
	}
	a := b.Before(1, "NODE", func() { b.Do(leaver, "CLUSTER", "REPLICATE", b.ID(b.Masters[0])) })
	notes := b.Apply(a.Reshard(b.Context(), master, firstSlots(2), keyByKey))
	notes = slices.DeleteFunc(notes, func(p admin.Progress) bool { return !strings.Contains(p.Note, "has left") })
	require.Len(t, notes, 1)
	require.Regexp(t, "replica "+leaver+" .*CLUSTER REPLICATE "+b.ID(master), notes[0].Note)
	check()
}
