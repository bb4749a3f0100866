//go:build integration

package admin_test

import (
	"bytes"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestCreateGivesMastersTheHigherEpochsOnlyOnValkey(t *testing.T) {
	t.Parallel()
	for version, mastersAreHigher := range map[string]bool{"redis-7.0": false, "valkey-9.1": true} {
		shape{Spares: 4, Version: version}.Embedded(t, func(b *bed) {
			var epochs []uint64
			a := b.Before(1, "MEET", func() { // later, a replica shows the epoch of its master
				for _, addr := range b.Spares {
					epochs = append(epochs, b.Epoch(addr, addr))
				}
			})
			b.Apply(a.Create(b.Context(), b.Spares, 1))
			require.Equal(b, map[string]int{b.Spares[0]: 8192, b.Spares[1]: 8192}, b.SlotCounts())
			higher, lower := epochs[2:], epochs[:2]
			if mastersAreHigher {
				higher, lower = lower, higher
			}
			require.Greater(b, slices.Min(higher), slices.Max(lower), version)
		})
	}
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
