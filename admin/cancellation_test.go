//go:build integration

package admin_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestCancelledMoveFinishesItsOpenSlots(t *testing.T) {
	const slots = 40
	for _, replicas := range []int{0, 1} {
		for _, step := range []string{"IMPORTING", "MIGRATING", "MIGRATE", "NODE"} {
			shape{Masters: 2, Replicas: replicas}.Embedded(t, func(b *bed) {
				check := b.Fill(testbed.KeysIn(slots, 3))
				b.AwaitReplicas()
				before := b.SlotCounts()[b.Masters[1]]
				ctx, cancel := context.WithCancel(b.Context())
				defer cancel()
				plan, err := b.Before(3, step, cancel).Reshard(ctx, b.Masters[1], firstSlots(slots), keyByKey)
				require.NoError(b, err)
				var done atomic.Int64
				err = plan.Run(ctx, func(p admin.Progress) { done.Store(p.Done) })
				require.ErrorIs(b, err, context.Canceled)
				require.NotContains(b, err.Error(), admin.ErrMayBeBack.Error())
				require.Empty(b, openAt(b, b.Masters[0]), "cancelled before %s", step)
				require.Empty(b, marked(b, b.Masters[1], importingSlot), "cancelled before %s", step)
				require.EqualValues(b, b.SlotCounts()[b.Masters[1]]-before, done.Load())
				require.LessOrEqual(b, done.Load(), int64(16), "no further slots open")
				check()
			})
		}
	}
}

func TestRestoreDoesNotDenyAWriteThatHasRun(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		dying := b.Masters[1]
		lost := embeddedNodes(b).Fault(clustertest.Fault{Match: clustertest.Selector{Addr: dying, Command: "RESTORE"}, Kind: clustertest.ResetReply})
		go func() {
			if assert.NoError(b, lost.Wait(b.Context(), 1)) {
				b.Kill(dying)
			}
		}()
		err := b.Try(b.Admin.Restore(b.Context(), golden, admin.CopyOptions{}))
		require.ErrorContains(b, err, "not executed")
		require.ErrorContains(b, err, "an earlier attempt may have run")
	})
}

func TestCancelledMoveLetsARunningMigrateEnd(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		keys, source := testbed.KeysIn(1, 100), b.Masters[0]
		check := b.Fill(keys)
		b.Open(0, source, b.Masters[1])
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		a := b.Before(2, "MIGRATE", func() {
			assert.NoError(b, b.Server(source).Pause(source))
			time.AfterFunc(1500*time.Millisecond, func() { assert.NoError(b, b.Server(source).Resume(source)) })
			cancel()
		})
		plan, err := a.Reshard(ctx, b.Masters[1], firstSlots(1), keyByKey)
		require.NoError(b, err)
		err = plan.Run(ctx, func(p admin.Progress) { assert.Empty(b, p.Key) })
		require.ErrorIs(b, err, context.Canceled)
		require.NotContains(b, err.Error(), admin.ErrMayBeBack.Error())
		require.NotZero(b, b.Info(source).Keys(), "no further batch begins")
		b.Apply(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		check()
	})
}
