package view_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

func TestStateNeedsFullCoverage(t *testing.T) {
	v := clusterOf(nodeA)
	require.Equal(t, view.OK, v.State())
	require.NoError(t, v.DelSlots(5))
	require.Equal(t, view.Fail, v.State())

	s := v.Settings()
	s.RequireFullCoverage = false
	v.SetSettings(s)
	require.Equal(t, view.OK, v.State())

	s.RequireFullCoverage = true
	v.SetSettings(s)
	require.Equal(t, view.Fail, v.State())
	require.NoError(t, v.AddSlots(5))
	require.Equal(t, view.OK, v.State())
}

// threeMasters returns the view of a cluster with three masters. If one master fails, the other two are still a
// majority.
func threeMasters() *view.View {
	v := view.New(nodeA)
	v.Meet(nodeB)
	v.Meet(view.Node{ID: nodeS.ID, ConfigEpoch: 3})
	assignSlots(v, nodeA.ID, 0, 5000)
	assignSlots(v, nodeB.ID, 5001, 10000)
	assignSlots(v, nodeS.ID, 10001, 16383)
	return v
}

func TestStateNeedsOwnersThatHaveNotFailed(t *testing.T) {
	v := threeMasters()
	require.True(t, v.SetHealth(nodeB.ID, true, false))
	require.Equal(t, view.OK, v.State(), "only suspected")
	require.True(t, v.SetHealth(nodeB.ID, false, true))
	require.Equal(t, view.Fail, v.State())

	s := v.Settings()
	s.RequireFullCoverage = false
	v.SetSettings(s)
	require.Equal(t, view.OK, v.State(), "two of three are left")
	require.False(t, v.SetHealth("zz", true, true))
}

func TestStateNeedsMajorityOfMasters(t *testing.T) {
	v := threeMasters()
	s := v.Settings()
	s.RequireFullCoverage = false
	v.SetSettings(s)
	require.Equal(t, 3, v.Size())
	v.SetHealth(nodeB.ID, true, false)
	require.Equal(t, view.OK, v.State())
	for _, fail := range []bool{false, true} {
		v.SetHealth(nodeS.ID, !fail, fail)
		require.Equal(t, view.Fail, v.State())
	}

	require.NoError(t, v.DelSlots(allFrom(10001, 16383)...))
	require.Equal(t, 2, v.Size(), "without slots it has no say")
	require.Equal(t, view.Fail, v.State(), "one of two is no majority")
	v.SetHealth(nodeB.ID, false, false)
	require.Equal(t, view.OK, v.State())
}

func allFrom(first, last uint16) []uint16 {
	var slots []uint16
	for slot := first; slot <= last; slot++ {
		slots = append(slots, slot)
	}
	return slots
}

func TestStateChangesWithHealthOfNodes(t *testing.T) {
	v := clusterOf(nodeA)
	require.Equal(t, view.OK, v.State())
	failed := nodeB
	failed.Fail = true
	v.Meet(failed)
	require.Equal(t, view.Fail, v.State())
}

// A misconfigured replica can own slots. It must not count toward the majority until it becomes a master.
func TestOnlyMastersCountForTheMajority(t *testing.T) {
	v := view.New(nodeR)
	v.Meet(nodeA)
	require.NoError(t, v.AddSlots(allFrom(0, 16383)...))
	require.Equal(t, view.Fail, v.State())
	v.Promote()
	require.Equal(t, view.OK, v.State())
}

func TestFailedNodeWithoutSlotsDoesNotMatter(t *testing.T) {
	v := clusterOf(nodeA)
	v.SetHealth(nodeS.ID, false, true)
	require.Equal(t, view.OK, v.State())
}
