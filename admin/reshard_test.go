//go:build integration

package admin_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestPlanChangesNothingUntilItRuns(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		b.Fill(testbed.KeysIn(3, 4))
		b.Do(b.Masters[0], "FUNCTION", "LOAD", library)
		plan, err := b.Admin.Reshard(b.Context(), b.ID(b.Masters[1])[:8], firstSlots(3), admin.MoveOptions{})
		require.NoError(b, err)
		require.Contains(b, plan.String(), "1. move 3 slots (0-2) with 12 keys from "+b.Masters[0])
		require.Equal(b, 8192, b.SlotCounts()[b.Masters[1]])

		const checked = "checked the keys and dropped commands at the new masters (slots: 3, keys: 12, replicas compared: 0)"
		var last admin.Progress
		require.NoError(b, plan.Run(b.Context(), func(p admin.Progress) { last = p }))
		require.Equal(b, admin.Progress{Phase: "move slots", Done: 3, Total: 3, Unit: "slots", Fraction: 1, Keys: 12, Checked: checked}, last)
		require.EqualValues(b, 42, b.Do(b.Masters[1], "FCALL", "answer", 1, testbed.Key(0, 0)))
		plan, err = b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(3), admin.MoveOptions{})
		require.NoError(b, err)
		require.Empty(b, plan.Steps)
	})
}

func TestReshardFollowsAFailoverInsideASlot(t *testing.T) {
	for victim, name := range []string{"source", "target"} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Run(t, func(b *bed) {
				check := b.Fill(testbed.KeysIn(3, 100))
				a := b.Before(5, "MIGRATE", func() {
					b.AwaitReplicas()
					if b.Kill(b.Masters[victim]); name == "target" {
						returnIfValkey(b, b.Masters[1], b.Replicas[1])
					}
				})
				b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(3), keyByKey))
				b.RequireSettled()
				check()
				require.EqualValues(b, 300, b.Do([]string{b.Masters[1], b.Replicas[1]}[victim], "DBSIZE"))
			})
		})
	}
}

// MIGRATE times out on the source, but the target still stores the keys. Clients then update the keys on the
// source, so the target's copies are stale.
func TestMigrateThatTimesOutKeepsTheNewerValues(t *testing.T) {
	shape{Masters: 2, NodeTimeout: 9 * time.Second}.Run(t, func(b *bed) {
		from, to, key := b.Masters[0], b.Masters[1], testbed.Key(0, 0)
		deleted := testbed.Key(0, 1)
		b.Do(from, "MSET", key, "old", deleted, "old")
		a := b.Before(2, "MIGRATE", func() {
			assert.NoError(b, b.Server(to).Pause(to))
			time.AfterFunc(4*time.Second, func() {
				b.Do(from, "SET", key, "new")
				b.Do(from, "DEL", deleted)
				assert.NoError(b, b.Server(to).Resume(to))
			})
		})
		notes := b.Apply(a.Reshard(b.Context(), to, firstSlots(1), keyByKey))
		require.Len(b, notes, 1)
		require.Equal(b, deleted, notes[0].Key)
		require.Equal(b, "new", b.Do(to, "GET", key))
	})
}

func TestLargeKeyIsRefusedOrToldApart(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		check, large := b.Fill(testbed.KeysIn(1, 20)), testbed.Key(0, 99)
		b.Do(b.Masters[0], "SET", large, strings.Repeat("x", 2<<20))
		err := b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), admin.MoveOptions{KeyByKey: true, MaxKeyBytes: 1 << 20}))
		require.ErrorIs(b, err, admin.ErrKeyTooLarge)
		require.ErrorContains(b, err, large)
		b.RequireSettled()

		notes := b.Apply(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		require.Len(b, notes, 1)
		require.Equal(b, large, notes[0].Key)
		check()
	})
}

func TestNoSlotOpensIfTheSourceCannotReachTheTarget(t *testing.T) {
	shape{Masters: 3}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 1))
		require.NoError(b, b.Server(b.Masters[0]).(*clustertest.Cluster).Cut(b.Masters[0], b.Masters[1]))
		b.Options.Patience = time.Second
		err := b.Try(b.NewAdmin(b.Options).Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
		require.ErrorContains(b, err, "cannot send keys")
		require.NotContains(b, err.Error(), testbed.Password)
		b.RequireSettled()
	})
}

func TestRebalanceEvensOutKeysAndMemory(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		check := b.Fill(testbed.KeysIn(40, 10))
		b.Apply(b.Admin.Rebalance(b.Context(), admin.RebalanceOptions{By: admin.ByKeys}))
		require.EqualValues(b, 200, b.Do(b.Masters[1], "DBSIZE"))
		for slot := 100; slot < 110; slot++ {
			require.NoError(b, b.Client().Set(b.Context(), testbed.Key(slot, 0), strings.Repeat("x", 100000), 0).Err())
		}
		b.Apply(b.Admin.Rebalance(b.Context(), admin.RebalanceOptions{By: admin.ByMemory}))
		skew, err := b.Admin.Skew(b.Context(), admin.SkewOptions{})
		require.NoError(b, err)
		require.InDelta(b, 1, skew.Imbalance[admin.ByMemory], 0.15)
		check()
	})
}

func TestBadArgumentsAreRefused(t *testing.T) {
	shape{Masters: 1, Replicas: 1, Spares: 1}.Embedded(t, func(b *bed) {
		a, ctx, master, spare := b.Admin, b.Context(), b.Masters[0], b.Spares[0]
		weight := func(w float64) admin.RebalanceOptions {
			return admin.RebalanceOptions{Weights: map[string]float64{master: w}}
		}
		_, urlErr := admin.New(admin.Options{Addrs: []string{"redis://:" + testbed.Password + "@host"}})
		wrong := b.Options
		wrong.Password += "x"
		for want, err := range map[string]error{
			"no such node":     b.Try(a.Reshard(ctx, "", firstSlots(1), keyByKey)),
			"is a replica":     b.Try(a.Reshard(ctx, b.Replicas[0], firstSlots(1), keyByKey)),
			"within 0-16383":   b.Try(a.Reshard(ctx, master, firstSlots(0), keyByKey)),
			"not be negative":  b.Try(a.Reshard(ctx, master, firstSlots(1), admin.MoveOptions{Parallel: -1})),
			"set only one":     b.Try(a.Reshard(ctx, master, firstSlots(1), admin.MoveOptions{Atomic: true, KeyByKey: true})),
			"is not a measure": b.Try(a.Rebalance(ctx, admin.RebalanceOptions{By: "luck"})),
			"weight NaN":       b.Try(a.Rebalance(ctx, weight(math.NaN()))),
			"weight above 0":   b.Try(a.Rebalance(ctx, weight(0))),
			"no master would":  b.Try(a.RemoveNode(ctx, b.Masters, keyByKey)),
			"its own replica":  b.Try(a.AddNode(ctx, master, master)),
			"the same node":    b.Try(a.Create(ctx, []string{spare, spare}, 0)),
			"cannot form":      b.Try(a.Create(ctx, b.Spares, 1)),
			"a Provisioner":    b.Try(a.Scale(ctx, 2, admin.ScaleOptions{})),
			"built by hand":    b.Try(&admin.Plan{Steps: []admin.Step{{}}}, nil),
			"WRONGPASS":        b.Try(b.NewAdmin(wrong).Fix(ctx, admin.FixOptions{})),
			"host:port":        urlErr,
		} {
			require.ErrorContains(b, err, want)
			require.NotContains(b, err.Error(), testbed.Password)
		}
		require.NotContains(b, fmt.Sprintf("%v %#v %+v", b.Options, b.Options, a), testbed.Password)
	})
}
