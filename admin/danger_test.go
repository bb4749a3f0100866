//go:build integration

package admin_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// requireDanger returns a function that checks that a plan refuses to run because of one danger, and returns that plan.
func requireDanger(b *bed, name string) func(*admin.Plan, error) *admin.Plan {
	return func(plan *admin.Plan, err error) *admin.Plan {
		b.Helper()
		require.NoError(b, err)
		err = testbed.Finish(b.Context(), plan, nil)
		require.ErrorIs(b, err, admin.ErrDataAtRisk)
		require.ErrorContains(b, err, `use Accept "`+name+`"`)
		return plan
	}
}

func TestNoKeyGoesToANodeWithoutAPassword(t *testing.T) {
	shape{Masters: 1, Spares: 2}.Everywhere(t, func(b *bed) {
		ctx, open, refused := b.Context(), b.Spares[0], requireDanger(b, "no-password")
		b.Do(open, "ACL", "SETUSER", "default", "nopass")
		refused(b.Admin.Create(ctx, b.Spares, 0))
		refused(b.Admin.AddNode(ctx, open, b.Masters[0]))
		nodes := &spareNodes{free: slices.Clone(b.Spares[:1])}
		scale := refused(b.Admin.Scale(ctx, 2, admin.ScaleOptions{Provisioner: nodes}))
		require.Empty(b, nodes.supplied)
		require.Len(b, b.Health().Nodes, 1)

		scale.Accept("no-password")
		b.Apply(scale, nil)
		require.Len(b, b.SlotCounts(), 2)
		refused(b.Admin.Rebalance(ctx, admin.RebalanceOptions{Weights: map[string]float64{open: 2}}))
	})
}

func TestRemovalKeepsTheReplicasThatAMasterNeedsToWrite(t *testing.T) {
	shape{Masters: 1, Replicas: 2}.Run(t, func(b *bed) {
		b.Do(b.Masters[0], "CONFIG", "SET", "min-replicas-to-write", 2)
		requireDanger(b, "min-replicas")(b.Admin.RemoveNode(b.Context(), b.Replicas[:1], admin.MoveOptions{}))
		b.Do(b.Masters[0], "CONFIG", "SET", "min-replicas-to-write", 1)
		b.Apply(b.Admin.RemoveNode(b.Context(), b.Replicas[:1], admin.MoveOptions{}))
	})
}

func TestRemovalRefusesOnlyAReplicaWithKeysThatItsMasterLacks(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Replicas: 2}.Real(t)
	ctx, master := t.Context(), b.Masters[0]
	b.Fill(testbed.Keys(5))
	b.AwaitReplicas()
	for _, replica := range b.Replicas {
		b.Do(replica, "CONFIG", "SET", "masterauth", "wrong", "cluster-replica-no-failover", "yes")
		b.Do(replica, "CLIENT", "KILL", "TYPE", "master")
	}
	b.Apply(b.Admin.RemoveNode(ctx, b.Replicas[:1], admin.MoveOptions{}))

	early, err := b.Admin.RemoveNode(ctx, b.Replicas[1:], admin.MoveOptions{})
	require.NoError(t, b.RestartEmpty(master))
	requireDanger(b, "only-copy")(early, err)
	requireDanger(b, "only-copy")(b.Admin.RemoveNode(ctx, b.Replicas[1:], admin.MoveOptions{}))
	require.EqualValues(t, 5, b.Info(b.Replicas[1]).Keys())
}

func TestFixRefusesStrayKeysThatCanBeFromAFile(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	ctx, owner, holder, key := t.Context(), b.Masters[0], b.Masters[1], testbed.Key(0, 0)
	b.Do(holder, "SET", testbed.Key(16000, 0), "value")
	b.Do(holder, "SAVE")
	require.NoError(t, b.Server(holder).Restart(ctx, holder))
	b.AwaitHealth(func(h *admin.Health) bool { return h.Status != admin.Critical })
	check := b.Fill([]string{key})
	b.Open(0, owner, holder, key)
	stable(b, 0, owner, holder)
	plan := requireDanger(b, "stale-keys")(b.Admin.Fix(ctx, admin.FixOptions{}))
	require.Zero(t, b.Do(owner, "EXISTS", key))
	plan.Accept("stale-keys")
	require.Empty(t, checkedBy(b)(plan, nil))
	check()
}
