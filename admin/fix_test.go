//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/slotmap"
)

func fix(opts admin.FixOptions) testbed.Operation {
	return func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) { return a.Fix(ctx, opts) }
}

func stable(b *bed, slot int, addrs ...string) {
	for _, addr := range addrs {
		b.Do(addr, "CLUSTER", "SETSLOT", slot, "STABLE")
	}
}

func TestKilledFixFindsTheKeysOfEveryBrokenMove(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3}.Run(t, func(b *bed) {
		owner, target, third := b.Masters[0], b.Masters[1], b.Masters[2]
		// In slots 1 to 6, the test breaks the migration. In most of these slots, clients then cannot reach some of
		// the keys. So the background load writes only to slot 0, where all keys stay reachable.
		check, stop := b.Fill(testbed.KeysIn(7, 5)), b.Load(1)
		for b.Kills < kills(1) {
			b.Apply(b.Admin.Reshard(b.Context(), owner, firstSlots(7), keyByKey))
			for slot := range 7 {
				b.Open(slot, owner, target, testbed.Key(slot, 0))
			}
			stable(b, 1, owner)
			stable(b, 2, target)
			stable(b, 3, owner, target)
			b.Open(4, owner, third, testbed.Key(4, 1))
			b.Migrate(owner, target, testbed.Key(5, 1), "COPY")
			b.Migrate(owner, target, testbed.Key(6, 1), "COPY")
			stable(b, 6, owner)
			require.True(b, testbed.Finds(b.Health(), "open-slot"))

			b.Interrupt(2, fix(admin.FixOptions{}), requireCovered(b))
			b.RequireSettled()
			check()
			var copies int
			for _, addr := range b.Masters {
				for slot := range 7 {
					for _, key := range b.Do(addr, "CLUSTER", "GETKEYSINSLOT", slot, 1000).([]any) {
						if !strings.Contains(key.(string), "}-") { // do not count the keys of the background load, whose names contain "}-"
							copies++
						}
					}
				}
			}
			require.Equal(b, 35, copies)
		}
		stop()
	})
}

func TestFixKeepsBothValuesOfAConflict(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 2}.Run(t, func(b *bed) {
		owner, target, client := b.Masters[0], b.Masters[1], b.Client()
		for slot := range 2 {
			key := testbed.Key(slot, 0)
			b.Do(owner, "SET", key, "hidden")
			b.Open(slot, owner, target)
			b.Migrate(owner, target, key, "COPY")
			b.Do(owner, "SET", key, "visible")
			stable(b, 1, owner, target)
			err := b.Try(b.Admin.Fix(b.Context(), admin.FixOptions{}))
			require.ErrorIs(b, err, admin.ErrConflict)
			require.ErrorContains(b, err, key)

			notes := b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{SetAsideConflicts: true}))
			b.RequireSettled()
			require.Equal(b, []any{"visible", "hidden"}, client.MGet(b.Context(), key, notes[0].Key).Val())
		}
	})
}

func TestReshardRefusesToRevealStrayKeys(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 2))
		b.Open(0, b.Masters[0], b.Masters[1], testbed.Key(0, 0))
		stable(b, 0, b.Masters...)
		require.ErrorIs(b, b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), atomically)), admin.ErrDataAtRisk)
		require.ErrorIs(b, b.Try(b.Admin.RemoveNode(b.Context(), b.Masters[1:], admin.MoveOptions{})), admin.ErrDataAtRisk)
	})
}

func TestFixGivesOwnersToSlots(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Replicas: 1}.Run(t, func(b *bed) {
		first, last := b.Masters[0], b.Masters[2]
		keys := []string{testbed.Key(16000, 0), testbed.Key(16001, 0), testbed.Key(0, 0)}
		check := b.Fill(keys)
		// Leave slots 15000 and 16000 without an owner. Their owner is the master `last`, which has the highest config
		// epoch. Tell only this master that `first` is the new owner. It gives the slots up, but `first` never takes
		// them. Slot 16000 contains a key.
		b.Open(16000, last, first, keys[0])
		b.Do(last, "CLUSTER", "SETSLOT", 16000, "NODE", b.ID(first))
		b.Do(last, "CLUSTER", "SETSLOT", 15000, "NODE", b.ID(first))
		for _, addr := range b.Options.Addrs {
			b.Do(addr, "CLUSTER", "DELSLOTS", 7)
		}
		require.True(b, testbed.Finds(b.Health(), "uncovered"))
		b.Interrupt(2, fix(admin.FixOptions{}), nil)
		b.RequireSettled()
		b.AwaitHealth(testbed.IsSound)
		check()
	})
}

func TestFixEndsADisagreement(t *testing.T) {
	shape{Masters: 3}.Run(t, func(b *bed) {
		check := b.Fill(testbed.KeysIn(1, 2))
		// While a node is importing a slot, it ignores gossip about the owner of that slot.
		b.Do(b.Masters[1], "CLUSTER", "SETSLOT", 16000, "IMPORTING", b.ID(b.Masters[2]))
		b.Do(b.Masters[1], "CLUSTER", "SETSLOT", 16000, "NODE", b.ID(b.Masters[0]))
		require.True(b, b.IsReal || testbed.Finds(b.Health(), "disagreement"))
		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		b.RequireSettled()
		check()
	})
}

func TestFixFindsTheSuccessorOfADeadTarget(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Run(t, func(b *bed) {
		check := b.Fill(testbed.KeysIn(2, 5))
		b.Open(0, b.Masters[0], b.Masters[1], testbed.Key(0, 0))
		b.Open(1, b.Masters[0], b.Masters[1])
		b.AwaitReplicas()
		b.Kill(b.Masters[1])
		b.AwaitHealth(func(h *admin.Health) bool { return h.Status == admin.Warning })
		restartIfValkey(b, b.Masters[1])
		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		b.RequireSettled()
		check()
	})
}

func TestFixGivesUpOnlyTheSlotsThatItIsTold(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Run(t, func(b *bed) {
		check, dead := b.Fill(testbed.KeysIn(2, 2)), []string{b.Replicas[2], b.Masters[2]}
		b.Kill(dead...)
		h := b.AwaitHealth(func(h *admin.Health) bool { return strings.Count(h.String(), "(FAIL at ") == len(dead) })
		lost := h.Findings[slices.IndexFunc(h.Findings, func(f admin.Finding) bool { return f.Code == "master-down" })].Slots
		for _, giveUp := range [][]slotmap.Range{nil, {{First: 16000, Last: 16383}}} {
			require.ErrorIs(b, b.Try(b.Admin.Fix(b.Context(), admin.FixOptions{GiveUp: giveUp})), admin.ErrDataAtRisk)
		}
		require.ErrorIs(b, b.Try(b.Admin.RemoveNode(b.Context(), dead, keyByKey)), admin.ErrDataAtRisk)

		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{GiveUp: lost}))
		b.Apply(b.Admin.RemoveNode(b.Context(), dead, keyByKey))
		b.AwaitHealth(testbed.IsSound)
		check()
	})
}

func TestFixWithoutAStepExplainsOnlyAClusterWhoseNodesDoNotHearEachOther(t *testing.T) {
	t.Parallel()
	shape{Masters: 2, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		warnings := func() string {
			b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "cluster-down") })
			plan, err := b.Admin.Fix(b.Context(), admin.FixOptions{})
			require.NoError(b, err)
			require.Empty(b, plan.Steps)
			return fmt.Sprint(plan.Warnings)
		}
		require.NoError(b, b.Server(b.Masters[0]).Restart(b.Context(), b.Masters[0]))
		require.Equal(b, "[]", warnings())

		b.AwaitHealth(func(h *admin.Health) bool { return h.Status != admin.Critical })
		require.NoError(b, embeddedNodes(b).Cut(b.Masters[0], b.Masters[1]))
		require.Contains(b, warnings(), "cluster-announce-ip")
	})
}
