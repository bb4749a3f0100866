//go:build integration

package admin_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// restarter returns a function that restarts an embedded node once. The node loses its keys.
func restarter(b *bed, addr string) func() {
	return sync.OnceFunc(func() { assert.NoError(b, b.Server(addr).Restart(b.Context(), addr)) })
}

func requireStop(b *bed, err error, counts string) {
	b.Helper()
	require.ErrorIs(b, err, admin.ErrDataAtRisk)
	require.Regexp(b, "restarted.* "+counts+" keys are there: the missing keys may have expired", err.Error())
}

func TestMoveStopsIfAnyMasterRestartsWithFewerKeys(t *testing.T) {
	t.Parallel()
	for victim, counts := range []string{"0 of 72", "0 of 1", "0 of 2"} { // the source, the target's own slots, a third master
		shape{Masters: 3}.Embedded(t, func(b *bed) {
			b.Fill(append(testbed.KeysIn(200, 1), testbed.Key(8000, 0), testbed.Key(16000, 0), testbed.Key(16000, 1)))
			plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(200), admin.MoveOptions{})
			require.NoError(b, err)
			requireStop(b, afterFirstGroup(b, plan, restarter(b, b.Masters[victim])), counts)
			b.RequireSettled()
		})
	}
}

func TestBackupFailsOnlyIfARestartTakesKeysThatItHasNotSaved(t *testing.T) {
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Fill([]string{testbed.Key(0, 0), testbed.Key(16000, 0)})
		a := b.Before(2, "PSYNC", restarter(b, b.Masters[0]))
		notes := b.Apply(a.Backup(b.Context(), b.TempDir(), admin.BackupOptions{}))
		require.Len(b, notes, 1)
		require.Contains(b, notes[0].Note, "has restarted, and has 0 of 1 keys")

		a = b.Before(1, "PSYNC", restarter(b, b.Masters[1]))
		requireStop(b, b.Try(a.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})), "0 of 1")
	})
}

// runUntilDone runs a plan, and calls f when a phase has handled its last key.
func runUntilDone(b *bed, plan *admin.Plan, phase string, f func()) error {
	return testbed.Finish(b.Context(), plan, func(p admin.Progress) {
		if p.Phase == phase && p.Done == p.Total {
			f()
		}
	})
}

func TestRestoreFailsAcrossARestartAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	for _, phase := range []string{"restore keys", "check keys"} {
		shape{Masters: 2}.Embedded(t, func(b *bed) {
			check := b.Fill(testbed.Keys(20))
			dir := backupOf(b, func() {})
			require.NoError(b, b.Client().FlushAll(b.Context()).Err())
			plan, err := b.Admin.Restore(b.Context(), dir, admin.CopyOptions{AllowEviction: true})
			require.NoError(b, err)
			require.ErrorContains(b, runUntilDone(b, plan, phase, restarter(b, b.Masters[0])), "has restarted") // it has the marker
			b.Apply(b.Admin.Restore(b.Context(), dir, admin.CopyOptions{}))
			check()
		})
	}
}

func TestImportFailsIfEitherSideRestartsWithFewerKeys(t *testing.T) {
	t.Parallel()
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source := b.Another(shape{Masters: 1})
		source.Fill(testbed.Keys(5))
		for _, side := range []*bed{b, source} {
			plan, err := b.Admin.Import(b.Context(), source.ClientOptions(), admin.ImportOptions{})
			require.NoError(b, err)
			requireStop(b, runUntilDone(b, plan, "compare keys", restarter(side, side.Masters[0])), "0 of 5")
		}
	})
}

func TestMoveStopsAfterARestartSinceItsPlan(t *testing.T) {
	t.Parallel()
	for _, scale := range []bool{false, true} {
		shape{Masters: 2, Spares: 1}.Embedded(t, func(b *bed) {
			b.Fill(testbed.KeysIn(5, 1))
			plan, err := b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(3), admin.MoveOptions{})
			if scale {
				plan, err = b.Admin.Scale(b.Context(), 3, admin.ScaleOptions{Provisioner: &spareNodes{free: b.Spares}})
			}
			restarter(b, b.Masters[0])()
			requireStop(b, b.Try(plan, err), "0 of 5")
			if !scale {
				b.Apply(plan, nil)
			}
		})
	}
}

func TestBackupKeepsASnapshotFromBeforeARestart(t *testing.T) {
	t.Parallel()
	shape{Masters: 1, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.KeysIn(1, 5))
		plan, err := b.Admin.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})
		require.NoError(b, err)
		b.Do(b.Masters[0], "DEL", testbed.Key(0, 0))
		restart, notes := restarter(b, b.Masters[0]), ""
		require.NoError(b, testbed.Finish(b.Context(), plan, func(p admin.Progress) {
			if notes += p.Note; p.Done > 0 {
				restart()
			}
		}))
		require.Contains(b, notes, "has 0 of 5 keys: the missing keys may have expired or been deleted by clients; if not, they are lost: keep this backup")
	})
}

func TestRestoreExcusesNoFutureExpiryAfterARestart(t *testing.T) {
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		b.Do(b.Masters[0], "SET", testbed.Key(0, 0), "v", "EX", 59)
		dir := backupOf(b, func() {})
		b.Do(b.Masters[0], "FLUSHALL")
		plan, err := b.Admin.Restore(b.Context(), dir, admin.CopyOptions{})
		require.NoError(b, err)
		require.ErrorIs(b, runUntilDone(b, plan, "restore keys", restarter(b, b.Masters[0])), admin.ErrDataAtRisk)
	})
}

func TestPlannedFailoverAndARemovedKeyStopNoMove(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 3, Replicas: 1, Config: []string{"repl-ping-replica-period 3600"}}.Real(t)
	b.Fill(append(testbed.KeysIn(1, 5), testbed.Key(8000, 0)))
	b.AwaitReplicas()
	b.AwaitVoters()
	a := b.Before(1, "MIGRATING", func() {
		b.Do(b.Masters[0], "DEL", testbed.Key(0, 0))
		b.Do(b.Replicas[1], "CLUSTER", "FAILOVER")
		assert.Eventually(b, func() bool { return b.Info(b.Masters[1]).Synced() }, time.Minute, 10*time.Millisecond)
	})
	require.Contains(b, checkedBy(b)(a.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey)), "(slots: 1, keys: 4,")
}

// A replica of Valkey that restarts from an older file replays the commands that opened the slots.
func TestMoveStaysFinishedAfterAReplicaReplaysIt(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Valkey(8, 0))
	t.Parallel()
	b := shape{Masters: 2, Replicas: 1}.Real(t)
	replica, check := b.Replicas[0], b.Fill(testbed.KeysIn(3, 1))
	b.AwaitReplicas()
	b.Do(replica, "SAVE")
	b.Apply(b.Admin.Reshard(t.Context(), b.Masters[1], firstSlots(6), keyByKey))
	restarter(b, replica)()
	b.AwaitReplicas()
	b.Apply(b.Admin.Failover(t.Context(), replica))
	b.RequireSettled()
	check()
}
