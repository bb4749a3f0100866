//go:build integration

package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestKeysOfADeadTargetWithoutSlotsAreNeverGivenUp(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Spares: 2, NodeTimeout: 3 * time.Second}.Run(t, func(b *bed) {
		ctx, check, master, replica := b.Context(), b.Fill(testbed.KeysIn(1, 3)), b.Spares[0], b.Spares[1]
		b.Apply(b.Admin.AddNode(ctx, master, ""))
		b.Apply(b.Admin.AddNode(ctx, replica, master))
		b.Open(0, b.Masters[0], master, testbed.Key(0, 0))
		b.AwaitReplicas()
		b.Kill(master)
		require.True(b, testbed.Finds(b.Health(), "stranded-keys"))
		require.ErrorIs(b, b.Try(b.Admin.Fix(ctx, admin.FixOptions{GiveUp: firstSlots(1)})), admin.ErrDataAtRisk)
		b.AwaitHealth(func(h *admin.Health) bool { // Valkey promotes the replica by itself
			return strings.Contains(h.String(), "Takeover") || !testbed.Finds(h, "stranded-keys")
		})

		b.Apply(b.Admin.ForceFailover(ctx, replica, admin.ForceOptions{Takeover: true}))
		restartIfValkey(b, master)
		b.Apply(b.Admin.Fix(ctx, admin.FixOptions{}))
		check()
	})
}

func TestNewMasterCanFailOverBeforeItGetsKeys(t *testing.T) {
	integration.Require(t) // slow
	shape{Masters: 3, Spares: 2, NodeTimeout: 3 * time.Second}.Run(t, func(b *bed) {
		check, master := b.Fill(testbed.KeysIn(2, 50)), b.Spares[0]
		b.Apply(b.Admin.AddNode(b.Context(), master, ""))
		b.Apply(b.Admin.AddNode(b.Context(), b.Spares[1], master))
		a := b.Before(4, "MIGRATE", func() { b.AwaitReplicas(); b.Kill(master); returnIfValkey(b, master, b.Spares[1]) })
		b.Apply(a.Reshard(b.Context(), master, firstSlots(3), keyByKey))
		check()
	})
}

func TestRestartOfTheTargetIsAnError(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 50))
		to := b.Masters[1]
		a := b.Before(3, "MIGRATE", func() { assert.NoError(b, b.Server(to).Restart(b.Context(), to)) })
		require.ErrorContains(b, b.Try(a.Reshard(b.Context(), to, firstSlots(1), keyByKey)), "restarted while it received slot 0")
		b.RequireSettled()
	})
}

func TestNoSlotMovesWhileTheReplicaOfTheTargetLacksItsData(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 5))
		require.NoError(b, b.Server(b.Masters[1]).(*clustertest.Cluster).Cut(b.Masters[1], b.Replicas[1]))
		b.Options.Timeout, b.Options.Patience = time.Second, time.Nanosecond
		require.ErrorContains(b, b.Try(b.NewAdmin(b.Options).Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), b.Replicas[1])
		require.Equal(b, 8192, b.SlotCounts()[b.Masters[1]])
	})
}

func TestDeletedKeysReturnOnlyWithConsent(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		key := testbed.Key(0, 0)
		b.Fill([]string{key})
		b.Open(0, b.Masters[0], b.Masters[1], key)
		stable(b, 0, b.Masters[0])
		require.ErrorIs(b, b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), admin.ErrDataAtRisk)
		b.Do(b.Masters[0], "DEL", key)
		plan := requireDanger(b, "stale-keys")(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		require.Contains(b, plan.String(), "SetAsideStrays")
		notes := b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{SetAsideStrays: true}))
		require.Equal(b, []any{nil, key}, b.Do(b.Masters[0], "MGET", key, notes[0].Key))
	})
}

func TestRemovedReplicaHasNoKeysAfterARestart(t *testing.T) {
	b := shape{Masters: 1, Replicas: 1, Config: []string{"appendonly yes"}}.Real(t)
	b.Fill(testbed.Keys(5))
	b.AwaitReplicas()
	b.Apply(b.Admin.RemoveNode(t.Context(), b.Replicas, keyByKey))
	b.Apply(b.Admin.Create(t.Context(), b.Replicas, 0))
	require.NoError(t, b.Server(b.Replicas[0]).Restart(t.Context(), b.Replicas[0]))
	require.Zero(t, b.Do(b.Replicas[0], "DBSIZE"))
}

func TestPlanStopsWhenItLosesTheLock(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		a := b.Before(1, "IMPORTING", func() {
			for _, addr := range b.Masters {
				b.Do(addr, "CLIENT", "KILL", "TYPE", "pubsub")
			}
			time.Sleep(2 * time.Second)
		})
		require.ErrorContains(b, b.Try(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), "held the lock")
	})
}

func TestAddNodeContinuesIfAMasterDiesDuringTheIntroduction(t *testing.T) {
	shape{Masters: 3, Replicas: 1, Spares: 1, NodeTimeout: 2 * time.Second}.Run(t, func(b *bed) {
		b.AwaitReplicas()
		a := b.Before(1, "MEET", func() { b.Kill(b.Masters[2]) })
		b.Apply(a.AddNode(b.Context(), b.Spares[0], b.Masters[2]))
		require.Contains(b, b.Do(b.Spares[0], "CLUSTER", "NODES"), "myself,slave "+b.ID(b.Replicas[2]))
	})
}
