//go:build integration

package admin_test

import (
	"bytes"
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// steps runs a plan, and returns its events from the first that has a Fraction.
func steps(b *bed, plan *admin.Plan, err error) (events []admin.Progress) {
	require.NoError(b, err)
	require.NoError(b, plan.Run(b.Context(), func(p admin.Progress) {
		if p.Fraction > 0 || len(events) > 0 {
			events = append(events, p)
		}
	}))
	require.True(b, slices.IsSortedFunc(events, func(x, y admin.Progress) int { return cmp.Compare(x.Fraction, y.Fraction) }))
	require.Equal(b, 1.0, events[len(events)-1].Fraction)
	return events
}

func TestProgressGrowsWithinASlotAndDuringABackup(t *testing.T) {
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill(append(testbed.KeysIn(1, 200), testbed.Key(1, 0)))
		slow := b.Watched(func(request []byte) {
			if bytes.Contains(request, []byte("MIGRATE")) {
				time.Sleep(time.Second)
			}
		})
		plan, err := slow.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)
		events := steps(b, plan, err)
		require.Zero(b, events[1].Done)
		require.Less(b, events[0].Fraction, events[1].Fraction)
		require.EqualValues(b, 200, events[len(events)-1].Keys)

		plan, err = b.Admin.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})
		require.Less(b, steps(b, plan, err)[0].Fraction, 1.0)
	})
}
