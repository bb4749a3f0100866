//go:build integration

package admin_test

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestImportFollowsSlotsThatMoveOnBothSides(t *testing.T) {
	shape{Masters: 2}.Everywhere(t, func(b *bed) {
		source, keys := b.Another(shape{Masters: 2}), testbed.KeysIn(20, 30)
		source.Fill(keys)
		plan, err := b.Admin.Import(b.Context(), source.ClientOptions(), admin.ImportOptions{})
		require.NoError(b, err)
		turn := 0
		require.NoError(b, testbed.Finish(b.Context(), plan, func(admin.Progress) {
			turn++
			for _, side := range []*bed{source, b} {
				side.Apply(side.Admin.Reshard(b.Context(), side.Masters[turn%2], firstSlots(10), atomically))
			}
		}))
		b.RequireKeys(keys)
	})
}

func TestHeavy_KilledScaleWastesNoNode(t *testing.T) {
	shape{Masters: 3, Spares: 2}.Everywhere(t, func(b *bed) {
		check, stop := b.Fill(testbed.Keys(100)), b.Load(hashtag.Slots)
		nodes := &spareNodes{free: slices.Clone(b.Spares)}
		scale := func(shards int) testbed.Operation {
			return func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Scale(ctx, shards, admin.ScaleOptions{Provisioner: nodes, Replicas: 1})
			}
		}
		_, err := scale(4)(b.Context(), b.Admin)
		require.NoError(b, err)
		require.Empty(b, nodes.supplied)
		require.ErrorContains(b, b.Try(scale(2)(b.Context(), b.Admin)), "only 0 consist of supplied nodes")

		for b.Kills < kills(1) {
			b.Interrupt(6, scale(4), requireCovered(b))
			require.Equal(b, []int{4096, 4096, 4096, 4096}, slices.Collect(maps.Values(b.SlotCounts())))
			require.Len(b, b.Health().Nodes, 5)
			b.Interrupt(20, scale(3), requireCovered(b))
			b.RequireSettled()
			require.Len(b, b.Health().Nodes, 3)
			require.Empty(b, nodes.supplied)
		}
		stop()
		check()
	})
}
