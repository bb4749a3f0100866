//go:build integration

package admin_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/slotmap"
)

func TestLostShardIsRestoredAloneIntoALiveCluster(t *testing.T) {
	t.Parallel()
	shape{Masters: 3, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		ctx, client, lost := b.Context(), b.Client(), testbed.KeysIn(4, 100)
		deleted, rewritten, consumed, added := testbed.Key(16000, 0), lost[0], lost[1], testbed.Key(0, 100)
		b.Fill(append([]string{deleted, testbed.Key(16000, 1)}, lost...))
		require.NoError(b, client.FunctionLoad(ctx, library).Err())
		backup := []string{backupOf(b, func() { b.Do(b.Masters[2], "DEL", deleted) })}
		require.NoError(b, client.FunctionLoadReplace(ctx, library+"\n-- newer").Err())
		require.ErrorContains(b, b.Try(b.Admin.RestoreWith(ctx, backup, admin.RestoreOptions{Slots: []slotmap.Range{{First: 16000, Last: 16000}}})),
			`Accept "deleted-keys"`)

		b.Apply(b.Admin.Reshard(ctx, b.Masters[1], firstSlots(2), keyByKey))
		require.NoError(b, client.Del(ctx, lost[:200]...).Err())
		restarter(b, b.Masters[0])()
		b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "cluster-down") })
		require.NoError(b, client.MSet(ctx, rewritten, "newer", added, added).Err())

		opts := admin.RestoreOptions{Slots: firstSlots(5461)}
		interrupted, cancel := context.WithCancel(ctx)
		defer cancel()
		plan, err := b.Before(1, "RESTORE", cancel).RestoreWith(ctx, backup, opts)
		require.NoError(b, err)
		require.ErrorIs(b, plan.Run(interrupted, nil), context.Canceled)
		require.ErrorContains(b, b.Try(b.Admin.RestoreFiles(ctx, backup, admin.CopyOptions{})), "with Slots 0-5460", "it would revive the deleted key")

		var found *admin.DifferenceError
		a := b.Before(1, "exists", func() { b.Do(b.Masters[1], "DEL", consumed) })
		require.ErrorAs(b, b.Try(a.RestoreWith(ctx, backup, opts)), &found)
		require.Equal(b, admin.DifferenceError{Different: 1, Example: rewritten}, *found)
		b.RequireKeys(append(lost[2:], added))
		require.Equal(b, []any{"newer", nil, nil, nil}, client.MGet(ctx, rewritten, consumed, deleted, "slotmesh:restore").Val())
		for _, master := range b.Masters {
			require.Regexp(b, "-- newer", b.Do(master, "FUNCTION", "LIST", "WITHCODE"))
		}
	})
}

func TestRestoreOfSlotsTellsALostShardFromAnIntactOne(t *testing.T) {
	t.Parallel()
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		ctx, keys := b.Context(), testbed.KeysIn(20, 1)
		b.Fill(append(keys, testbed.Key(100, 0)))
		backup, opts := []string{backupOf(b, func() {})}, admin.RestoreOptions{Slots: firstSlots(20)}

		b.Apply(b.Admin.Reshard(ctx, b.Masters[1], opts.Slots, keyByKey))
		require.ErrorContains(b, b.Try(b.Admin.RestoreWith(ctx, backup, opts)), "still have most of these keys")

		b.Do(b.Masters[1], "FLUSHALL")
		b.Apply(b.Admin.Reshard(ctx, b.Masters[0], opts.Slots, keyByKey))
		b.Apply(b.Admin.RestoreWith(ctx, backup, opts))
		b.RequireKeys(keys)

		opts.Slots = []slotmap.Range{{First: 16000, Last: 16000}}
		require.ErrorContains(b, b.Try(b.Admin.RestoreWith(ctx, backup, opts)), "the backup has no key in these slots")
	})
}

func pruneToOne(b *bed, parent string) (left []string) {
	b.Apply(admin.Prune(b.Context(), parent, admin.Retention{Last: 1}))
	left, _ = fs.Glob(os.DirFS(parent), "*")
	return left
}

func TestBackupSavesTheOtherShardsIfOneIsDown(t *testing.T) {
	t.Parallel()
	shape{Masters: 3}.Embedded(t, func(b *bed) {
		ctx, parent, healthy := b.Context(), b.TempDir(), []string{testbed.Key(8000, 0), testbed.Key(16000, 0)}
		b.Fill(append(testbed.KeysIn(1, 1), healthy...))
		save := func(name string) error {
			time.Sleep(time.Second)
			return b.Try(b.Admin.Backup(ctx, filepath.Join(parent, name), admin.BackupOptions{}))
		}
		require.NoError(b, save("1"))
		b.Kill(b.Masters[0])
		for _, name := range []string{"2", "3"} { // before and after the cluster has noticed
			err := save(name)
			require.ErrorIs(b, err, admin.ErrDataAtRisk)
			require.ErrorContains(b, err, "lacks keys of 5461 slots (0-5460)")
		}
		require.Equal(b, []string{"1", "3"}, pruneToOne(b, parent))

		last, other := filepath.Join(parent, "3"), b.Another(shape{Masters: 1})
		require.Contains(b, string(readFile(b, last, "manifest.json")), `"format": 3`, "earlier releases must not read it")
		_, err := admin.Verify(ctx, last)
		require.ErrorIs(b, err, admin.ErrInvalidBackup)
		require.ErrorContains(b, other.Try(other.Admin.Restore(ctx, last, admin.CopyOptions{})), `Accept "incomplete"`)
		other.Apply(other.Admin.RestoreWith(ctx, []string{last}, admin.RestoreOptions{Slots: []slotmap.Range{{First: 5461, Last: 16383}}}))
		other.Apply(other.Admin.RestoreWith(ctx, []string{filepath.Join(parent, "1")}, admin.RestoreOptions{Slots: firstSlots(5461)}))
		other.RequireKeys(append(testbed.KeysIn(1, 1), healthy...))
	})
}

func TestBackupOfAnEmptiedMasterIsIncomplete(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Replicas: 1}.Real(t)
	b.Fill(testbed.Keys(10))
	b.AwaitReplicas()
	b.Do(b.Replicas[0], "CONFIG", "SET", "masterauth", "wrong")
	require.NoError(t, b.RestartEmpty(b.Masters[0]))
	b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "cluster-down", "master-unreachable") })
	dir := t.TempDir()
	require.ErrorContains(t, b.Try(b.Admin.Backup(t.Context(), dir, admin.BackupOptions{})), "seems to have lost data: it has 0 keys")
	_, err := admin.Verify(t.Context(), dir)
	require.ErrorIs(t, err, admin.ErrInvalidBackup)

	b.Fill(testbed.KeysIn(1, 20))
	require.ErrorContains(t, b.Try(b.Admin.Backup(t.Context(), t.TempDir(), admin.BackupOptions{})), "seems to have lost data: it has 20 keys")
}

func TestPruneKeepsTheLastBackupBeforeAnUnnoticedLoss(t *testing.T) {
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		parent := b.TempDir()
		b.Fill(testbed.Keys(20)) // too few for Backup to notice
		for _, name := range []string{"1", "2", "3", "4"} {
			if name == "3" {
				restarter(b, b.Masters[1])()
				b.Fill([]string{testbed.Key(16000, 0)})
			}
			time.Sleep(time.Second)
			b.Apply(b.Admin.Backup(b.Context(), filepath.Join(parent, name), admin.BackupOptions{}))
		}
		require.Equal(b, []string{"2", "4"}, pruneToOne(b, parent))
	})
}

func TestBackupTellsAnEmptiedShardFromOneThatHasAlwaysBeenEmpty(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // Redis 6.2 counts no subcommands
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	backUp := func(accepted ...string) (dir string, err error) {
		dir = t.TempDir()
		plan, err := b.Admin.Backup(t.Context(), dir, admin.BackupOptions{})
		require.NoError(t, err)
		plan.Accept(accepted...)
		return dir, plan.Run(t.Context(), nil)
	}
	b.Fill(testbed.KeysIn(300, 1))
	_, err := backUp()
	require.NoError(t, err, "the hash tags avoid the second shard")

	b.Fill(testbed.Keys(1000))
	require.NoError(t, b.RestartEmpty(b.Masters[1]))
	b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "cluster-down", "master-unreachable") })
	b.Fill(testbed.Keys(50))
	dir, err := backUp()
	require.ErrorIs(t, err, admin.ErrDataAtRisk)
	require.ErrorContains(t, err, "(8192-16383), because their master")
	_, err = admin.Verify(t.Context(), dir)
	require.ErrorIs(t, err, admin.ErrInvalidBackup)
	_, err = backUp("empty-shard")
	require.NoError(t, err)
}

func awaitService(b *bed) {
	b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "cluster-down", "master-unreachable") })
}

// restartWithFiles restarts a master that saves its keys first, unless it has an append-only file.
func restartWithFiles(b *bed, addr string) {
	if b.Info(addr)["aof_enabled"] != "1" {
		b.Await(func() error { // the fork of a backup can outlast its transfer
			_, err := b.Server(addr).Do(b.Context(), addr, "SAVE")
			return err
		})
	}
	restarter(b, addr)()
}

var appendAlways = []string{"appendonly yes", "appendfsync always"}

func TestBackupComparesAnEmptyShardWithTheLastBackup(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2)) // Redis 6.2 does not say what it has loaded
	t.Parallel()
	keys := testbed.KeysIn(1, 20)
	restartEmpty := func(b *bed) { require.NoError(b, b.RestartEmpty(b.Masters[0])) }
	drain := func(b *bed) { require.NoError(b, b.Client().Del(b.Context(), keys...).Err()) }
	drainAndRestart := func(b *bed) { drain(b); restartWithFiles(b, b.Masters[0]) }
	for name, c := range map[string]struct {
		config []string
		expire bool
		event  func(*bed)
		lost   bool
	}{
		"flushed":                   {event: func(b *bed) { b.Do(b.Masters[0], "FLUSHALL") }, lost: true},
		"restarted empty":           {event: restartEmpty, lost: true},
		"append-only file is lost":  {config: appendAlways, event: restartEmpty, lost: true},
		"drained":                   {event: drain},
		"drained, saved, restarted": {event: drainAndRestart},
		"drained, and replayed":     {config: appendAlways, event: drainAndRestart},
		"keys may have expired":     {expire: true, event: restartEmpty},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, parent := shape{Masters: 1, Config: c.config}.Real(t), t.TempDir()
			backUp := func(name string, accepted ...string) error {
				plan, err := b.Admin.Backup(t.Context(), filepath.Join(parent, name), admin.BackupOptions{})
				require.NoError(t, err)
				plan.Accept(accepted...)
				return plan.Run(t.Context(), nil)
			}
			b.Do(b.Masters[0], "FLUSHALL")
			b.Fill(keys)
			for i := 0; c.expire && i < len(keys); i++ {
				b.Do(b.Masters[0], "EXPIRE", keys[i], 3600)
			}
			require.NoError(t, backUp("before"))
			c.event(b)
			awaitService(b)
			if c.lost {
				require.ErrorContains(t, backUp("first"), `had 20 in the backup "before"`)
				require.ErrorIs(t, backUp("second"), admin.ErrDataAtRisk)
				require.NoError(t, backUp("accepted", "empty-shard"))
			}
			require.NoError(t, backUp("last"))
		})
	}
}

func TestRestoreOfSlotsTellsARestartWithFilesFromOneWithout(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	t.Parallel()
	for name, config := range map[string][]string{"snapshot": nil, "append-only file": appendAlways} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, keys := shape{Masters: 1, Config: config}.Real(t), testbed.KeysIn(100, 20)
			ctx, master, opts := t.Context(), b.Masters[0], admin.RestoreOptions{Slots: firstSlots(100)}
			b.Fill(keys)
			backup := []string{backupOf(b, func() { require.NoError(t, b.Client().Del(ctx, keys[100:]...).Err()) })}
			for range 2 { // after one restart, the master can still know the replication ID of the backup
				restartWithFiles(b, master)
				awaitService(b)
			}
			require.ErrorContains(t, b.Try(b.Admin.RestoreWith(ctx, backup, opts)), `Accept "deleted-keys"`)

			require.NoError(t, b.RestartEmpty(master))
			awaitService(b)
			b.Fill(keys[:100])
			b.Apply(b.Admin.RestoreWith(ctx, backup, opts))
			b.RequireKeys(keys)

			require.NoError(t, b.RestartEmpty(master))
			awaitService(b)
			var pairs []any
			for i := range 100 {
				pairs = append(pairs, testbed.Key(0, 100+i), "new")
			}
			require.NoError(t, b.Client().MSet(ctx, pairs...).Err())
			b.Apply(b.Admin.RestoreWith(ctx, backup, opts))
			b.RequireKeys(keys)
		})
	}
}

func TestRestoreOfSlotsRefusesThoseOfAShardThatHasAdoptedTheLostOnes(t *testing.T) {
	shape{Masters: 3, NodeTimeout: time.Second}.Run(t, func(b *bed) {
		ctx, lost, deleted := b.Context(), testbed.KeysIn(3, 1), testbed.Key(5500, 0)
		b.Fill(append([]string{deleted, testbed.Key(8000, 0)}, lost...))
		backup := []string{backupOf(b, func() { b.Do(b.Masters[1], "DEL", deleted) })}
		b.Kill(b.Masters[0])
		b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "master-down") })
		b.Apply(b.Admin.Fix(ctx, admin.FixOptions{GiveUp: firstSlots(5461)}))

		err := b.Try(b.Admin.RestoreWith(ctx, backup, admin.RestoreOptions{Slots: firstSlots(5600)}))
		require.ErrorContains(b, err, "(5461-5599) seem to have lost no data")
		b.Apply(b.Admin.RestoreWith(ctx, backup, admin.RestoreOptions{Slots: firstSlots(5461)}))
		b.RequireKeys(lost)
	})
}
