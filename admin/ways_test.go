//go:build integration

package admin_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestDefaultMoveKeepsTheWritesThatAtomicMigrationsLose(t *testing.T) {
	realcluster.RequireAtomicMigration(t)
	t.Parallel()
	b := shape{Masters: 2, Config: []string{"rdb-key-save-delay 500"}}.Real(t) // the delay stands for larger slots
	ledger := b.StartLedger(testbed.KeysIn(2, 1000), 1, 1)
	for i := 1; ledger.Writes() < 50 && !t.Failed(); i++ {
		plan, err := b.Admin.Reshard(t.Context(), b.Masters[i%2], firstSlots(2), admin.MoveOptions{})
		b.Apply(plan, err)
		assert.NotContains(t, plan.String(), "atomic")
	}
	ledger.Still(func() { ledger.RequireAt(b) })
}

func TestNoSlotMovesAtomicallyWithoutTheOption(t *testing.T) {
	realcluster.RequireAtomicMigration(t)
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	ctx, first, second, opts := t.Context(), b.Masters[0], b.Masters[1], admin.MoveOptions{MaxKeyBytes: 10_000}
	check := b.Fill(testbed.KeysIn(3, 2))
	early, err := b.Admin.Reshard(ctx, second, firstSlots(3), opts)
	require.NoError(t, err)
	b.Do(first, "SET", testbed.Key(1, -1), noise(20_000))
	require.ErrorContains(t, early.Run(ctx, nil), "Atomic may work")

	_, err = b.Admin.Reshard(ctx, second, firstSlots(3), opts)
	require.ErrorIs(t, err, admin.ErrKeyTooLarge)
	require.Regexp(t, "in slot 1 .* Atomic, which can lose", err.Error())
	b.Apply(b.Admin.Reshard(ctx, second, firstSlots(3), atomically))

	b.FailSaves(second)
	_, err = b.Admin.Reshard(ctx, first, firstSlots(3), admin.MoveOptions{})
	require.Regexp(t, "refuses MIGRATE.*BGSAVE.* Atomic, which can lose", err)
	b.Apply(b.Admin.Reshard(ctx, first, firstSlots(3), atomically))
	b.Do(second, "CONFIG", "SET", "save", "")
	check()
}

func TestPlanFindsALargeKeyInASlotThatIsTooFullToList(t *testing.T) {
	realcluster.RequireAtomicMigration(t)
	t.Parallel()
	b, keys := shape{Masters: 2}.Real(t), testbed.KeysIn(1, 21_000)
	b.Fill(keys)
	last := b.Do(b.Masters[0], "CLUSTER", "GETKEYSINSLOT", 0, len(keys)).([]any)[len(keys)-1]
	b.Do(b.Masters[0], "SET", last, noise(20_000))
	_, err := b.Admin.Reshard(t.Context(), b.Masters[1], firstSlots(1), admin.MoveOptions{MaxKeyBytes: 10_000})
	require.ErrorContains(t, err, last.(string))
}
