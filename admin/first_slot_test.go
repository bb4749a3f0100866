package admin_test

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestNewMasterKeepsItsReplicasWhenItGetsItsFirstSlot(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	t.Run("closed slot", func(t *testing.T) { moveFirstSlotSlowly(t, false) })
	t.Run("interrupted move", func(t *testing.T) { moveFirstSlotSlowly(t, true) })
}

// One replica is slow, so the other hears the source claim the slot while their master still waits in SETSLOT NODE.
func moveFirstSlotSlowly(t *testing.T, interrupted bool) {
	t.Parallel()
	b := shape{Masters: 3, Spares: 3}.Real(t)
	source, master, quick, slow := b.Masters[0], b.Spares[0], b.Spares[1], b.Spares[2]
	b.Apply(b.Admin.AddNode(b.Context(), master, ""))
	b.Apply(b.Admin.AddNode(b.Context(), quick, master))
	b.Apply(b.Admin.AddNode(b.Context(), slow, master))
	b.Do(source, "CLUSTER", "BUMPEPOCH") // a collision may have given the new master a higher one
	check := b.Fill(testbed.KeysIn(1, 3))
	if interrupted {
		b.AwaitReplicas()
		b.Open(0, source, master, testbed.Key(0, 0))
	}
	host, port, err := net.SplitHostPort(quick)
	require.NoError(t, err)
	var delay sync.WaitGroup
	defer delay.Wait()
	a := b.Before(1, "NODE", func() {
		assert.NoError(t, b.Server(slow).Pause(slow))
		delay.Go(func() {
			for range 5 {
				_, err := b.Server(source).Do(b.Context(), source, "CLUSTER", "MEET", host, port) // carries its claims, like a ping
				assert.NoError(t, err)
				time.Sleep(100 * time.Millisecond)
			}
			assert.NoError(t, b.Server(slow).Resume(slow))
		})
	})
	b.Apply(a.Reshard(b.Context(), master, firstSlots(1), keyByKey))
	for _, replica := range []string{quick, slow} {
		require.Contains(t, b.Do(replica, "CLUSTER", "NODES"), "myself,slave "+b.ID(master))
	}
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
