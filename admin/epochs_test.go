package admin_test

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestCreateGivesMastersHigherEpochsThanTheirReplicas(t *testing.T) {
	shape{Spares: 4}.Run(t, func(b *bed) {
		var epochs []uint64
		a := b.Before(1, "MEET", func() { // later, a replica shows the epoch of its master
			for _, addr := range b.Spares {
				epochs = append(epochs, b.Epoch(addr, addr))
			}
		})
		b.Apply(a.Create(b.Context(), b.Spares, 1))
		require.Equal(b, map[string]int{b.Spares[0]: 8192, b.Spares[1]: 8192}, b.SlotCounts())
		require.Greater(b, min(epochs[0], epochs[1]), max(epochs[2], epochs[3]))
	})
}

// bumpsOfAdd adds a node, and returns how often that has sent BUMPEPOCH.
func bumpsOfAdd(b *bed, addr, replicaOf string) int {
	var sent atomic.Int64
	a := b.Watched(func(request []byte) { sent.Add(int64(bytes.Count(request, []byte("BUMPEPOCH")))) })
	b.Apply(a.AddNode(b.Context(), addr, replicaOf))
	return int(sent.Load())
}

func TestAddNodeRaisesOnlyTheEpochOfAnotherNewValkeyMaster(t *testing.T) {
	testbed.Slow(t)
	t.Parallel()
	b := shape{Masters: 1, Spares: 3}.Real(t)
	master := b.Spares[0]
	require.Zero(t, bumpsOfAdd(b, master, ""))
	require.Zero(t, bumpsOfAdd(b, master, ""), "a resumed run leaves the joining node alone")
	if raised := bumpsOfAdd(b, b.Spares[1], master); runsValkey(b) {
		require.Equal(t, 1, raised)
		require.Positive(t, b.Epoch(master, master))
	} else {
		require.Zero(t, raised)
	}
	require.Zero(t, bumpsOfAdd(b, b.Spares[2], master))
}

func TestAddNodeLeavesTheEpochOfAMasterWithSlots(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Spares: 2}.Real(t)
	b.Options.Addrs = b.Spares[:1]
	b.Do(b.Spares[0], "CLUSTER", "ADDSLOTSRANGE", 0, 16383) // unlike Create, this leaves epoch 0
	require.Zero(t, bumpsOfAdd(b, b.Spares[1], ""))
}

func TestAddNodeNeedsNoPermissionToRaiseAnEpoch(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 1, Spares: 2}.Real(t)
	b.Apply(b.Admin.AddNode(b.Context(), b.Spares[0], ""))
	b.Do(b.Spares[0], "ACL", "SETUSER", "default", "-cluster|bumpepoch")
	require.Equal(t, 1, bumpsOfAdd(b, b.Spares[1], ""))
}
