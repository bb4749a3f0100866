//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/archive"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const (
	library = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"
	expiry  = int64(7258118400000) // the year 2200

	// golden is a backup that holds the keys written by fillTypes and by testbed.Keys(50). Never change these files:
	// they prove that later releases can still read this format.
	golden = "testdata/backup-format-1"

	// goldenCompressed holds the same keys. It was written by "ops backup -compress" of commit c7447005.
	goldenCompressed = "testdata/backup-format-2"
)

func fillTypes(b *bed) {
	client := b.Client()
	large := []any{"HSET", "large"} // stored as a hash table, so its field order differs between servers
	for i := range 20 {
		large = append(large, i, strings.Repeat("v", 100))
	}
	for _, cmd := range [][]any{
		{"SET", "expiring", "v", "PXAT", expiry}, {"SET", "binary\x00\xff\r\n", "\x00"}, {"SET", "", ""},
		{"RPUSH", "list", "a", "b"}, {"SADD", "set", "a"}, {"ZADD", "zset", 1.1, "a"}, large,
		{"XADD", "stream", "1-1", "a", "b"}, {"XGROUP", "CREATE", "stream", "group", 0},
		{"XREADGROUP", "GROUP", "group", "reader", "STREAMS", "stream", ">"},
	} {
		require.NoError(b, client.Do(b.Context(), cmd...).Err())
	}
	if !isRedis62(b) {
		require.NoError(b, client.FunctionLoad(b.Context(), library).Err())
	}
}

func requireTypes(b *bed) {
	ctx, c := b.Context(), b.Client()
	defer c.Close()
	require.Equal(b, []any{"\x00", "", nil}, c.MGet(ctx, "binary\x00\xff\r\n", "", "slotmesh:restore").Val())
	require.Equal(b, []string{"a", "b"}, c.LRange(ctx, "list", 0, -1).Val())
	require.EqualValues(b, -1, c.TTL(ctx, "list").Val())
	require.Equal(b, []string{"a"}, c.SMembers(ctx, "set").Val())
	require.Equal(b, 1.1, c.ZScore(ctx, "zset", "a").Val())
	require.Len(b, c.HGetAll(ctx, "large").Val(), 20)
	pending, err := c.XPending(ctx, "stream", "group").Result()
	require.NoError(b, err)
	require.Equal(b, map[string]int64{"reader": 1}, pending.Consumers)
	if isRedis62(b) { // it lacks the following commands
		return
	}
	require.InDelta(b, expiry, c.Do(ctx, "PEXPIRETIME", "expiring").Val(), 60000)
	for _, master := range b.Masters {
		require.EqualValues(b, 42, b.Do(master, "FCALL", "answer", 0))
	}
}

func TestKilledBackupUnderLoadRestoresToAnotherSize(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Everywhere(t, func(b *bed) {
		keys, other := testbed.Keys(600), b.Another(shape{Masters: 3})
		b.Fill(keys)
		fillTypes(b)
		stop, dir := b.Load(hashtag.Slots), ""
		for b.Kills < kills(1) {
			dir = b.TempDir()
			b.Interrupt(1, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				return a.Backup(ctx, dir, admin.BackupOptions{})
			}, func() {
				_, err := admin.Verify(b.Context(), dir)
				require.ErrorIs(b, err, admin.ErrInvalidBackup)
			})
			info, err := admin.Verify(b.Context(), dir)
			require.NoError(b, err)
			require.Greater(b, info.Keys, int64(len(keys)))
		}
		stop()
		require.ErrorIs(b, b.Try(b.Admin.Backup(b.Context(), dir, admin.BackupOptions{})), fs.ErrExist)
		require.ErrorIs(b, b.Try(b.Admin.Restore(b.Context(), dir, admin.CopyOptions{})), admin.ErrNotEmpty)
		info, err := admin.Verify(b.Context(), dir)
		require.NoError(b, err)

		for client := other.Client(); other.Kills < kills(1); {
			require.NoError(b, client.FlushAll(b.Context()).Err())
			edits := other.Edit(keys[:100])
			other.Interrupt(4, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
				plan, err := a.Restore(ctx, dir, admin.CopyOptions{})
				if err == nil {
					err = plan.Run(ctx, func(p admin.Progress) { assert.True(b, p.Key == "" || slices.Contains(keys[:100], p.Key), p.Note) })
				}
				if _, edited := errors.AsType[*admin.DifferenceError](err); edited {
					err = nil
				}
				return new(admin.Plan), err
			}, edits.Step)
			edits.Stop()
			other.RequireKeys(keys[100:])
			requireTypes(other)
			require.Equal(b, info.Keys, client.DBSize(b.Context()).Val())
		}
		if b.IsReal {
			requireServersStartFrom(b, dir, info)
		}
	})
}

func requireServersStartFrom(b *bed, dir string, info *admin.BackupInfo) {
	var keys int64
	for _, file := range info.Files {
		s := realcluster.Start(b, realcluster.Config{Standalone: true, ConfigLines: []string{"dir " + strconv.Quote(dir), "dbfilename " + file}})
		n, err := s.Do(b.Context(), s.Addrs()[0], "DBSIZE")
		require.NoError(b, err)
		keys += n.(int64)
	}
	require.Equal(b, info.Keys, keys)
}

func TestBackupOfEachFormatRestores(t *testing.T) {
	for format, dir := range map[string]string{"1": golden, "2": goldenCompressed} {
		t.Run(format, func(t *testing.T) {
			require.Contains(t, string(readFile(t, dir, "manifest.json")), `"format": `+format)
			shape{Masters: 2}.Run(t, func(b *bed) {
				b.Apply(b.Admin.Restore(b.Context(), dir, admin.CopyOptions{}))
				b.RequireKeys(testbed.Keys(50))
				requireTypes(b)
			})
		})
	}
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		parent := b.TempDir()
		for _, dir := range []string{filepath.Join(parent, "new"), parent} {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			plan, err := b.Before(2, "PSYNC", cancel).Backup(ctx, dir, admin.BackupOptions{})
			require.NoError(b, err)
			require.ErrorIs(b, plan.Run(ctx, nil), context.Canceled)
			left, err := os.ReadDir(parent)
			require.NoError(b, err)
			require.Empty(b, left)
		}
	})
}

func TestPruneDeletesTheBackupOfADeadProcessAfterADay(t *testing.T) {
	parent := t.TempDir()
	write := func(name string, age time.Duration) {
		name = filepath.Join(parent, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		require.NoError(t, os.Chtimes(name, time.Time{}, time.Now().Add(-age)))
	}
	for _, dir := range []string{"dead", "running", "resumed", "with-notes"} {
		write(dir+"/manifest.json.part", 25*time.Hour)
		write(dir+"/shard-000.rdb", 25*time.Hour)
	}
	write("running/shard-001.rdb", time.Hour)
	write("with-notes/notes.txt", 25*time.Hour)
	write("without-manifest/shard-000.rdb", 25*time.Hour)
	plan, err := admin.Prune(t.Context(), parent, admin.Retention{Last: 1})
	require.NoError(t, err)
	write("resumed/manifest.json.part", 0)
	require.NoError(t, plan.Run(t.Context(), nil))
	require.NoDirExists(t, filepath.Join(parent, "dead"))
	left, _ := fs.Glob(os.DirFS(parent), "*/shard-000.rdb")
	require.Len(t, left, 4)
}

func TestDamagedBackupIsRefusedWithItsReason(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		for _, damage := range []struct{ file, old, new, reason string }{
			{"shard-001.rdb", "key:", "kez:", "checksum of the RDB file"},
			{"shard-002.rdb", "key:", "", "bytes instead of"},
			{"shard-002.rdb", "", "", "shard-002.rdb"},
			{"manifest.json", "", "", "unfinished"},
			{"manifest.json", "0-5460", "0-5459", "checksum is wrong"},
			{"manifest.json", `"format": 1`, `"format": 2`, "newer release"},
			{"manifest.json", "}", "", "invalid character"},
		} {
			dir := b.TempDir()
			require.NoError(b, os.CopyFS(dir, os.DirFS(golden)))
			early, err := b.Admin.Restore(b.Context(), dir, admin.CopyOptions{})
			require.NoError(b, err)
			name := filepath.Join(dir, damage.file)
			content, _ := os.ReadFile(name)
			require.NoError(b, os.Remove(name))
			if damage.old != "" {
				require.NoError(b, os.WriteFile(name, bytes.Replace(content, []byte(damage.old), []byte(damage.new), 1), 0o600))
			}
			_, err = b.Admin.Restore(b.Context(), dir, admin.CopyOptions{})
			require.ErrorIs(b, err, admin.ErrInvalidBackup)
			require.ErrorContains(b, err, damage.reason)
			if damage.file != "manifest.json" {
				require.ErrorIs(b, early.Run(b.Context(), nil), admin.ErrInvalidBackup)
			}
			require.Zero(b, b.Do(b.Masters[0], "DBSIZE"))
			require.ErrorIs(b, b.Try(b.Admin.Backup(b.Context(), dir, admin.BackupOptions{})), fs.ErrExist)
		}
	})
}

func TestBackupNoticesSlotsThatMove(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		c := b.Server(b.Masters[0]).(*clustertest.Cluster)
		a := b.Before(2, "PSYNC", func() { assert.NoError(b, c.Migrate(b.Context(), 16000, b.Masters[0])) })
		require.ErrorContains(b, b.Try(a.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})), "moved slots")
		b.Open(0, b.Masters[0], b.Masters[1])
		require.ErrorContains(b, b.Try(a.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})), "run Fix")
	})
}

func TestBackupPrefersReplicasAndKeepsItsRate(t *testing.T) {
	shape{Masters: 1, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(200))
		for i, a := range []*admin.Admin{b.Admin, b.Before(1, "PSYNC", func() { b.Kill(b.Replicas[0]) })} {
			dir := b.TempDir()
			b.Apply(a.Backup(b.Context(), dir, admin.BackupOptions{BytesPerSecond: 1000}))
			m, err := archive.Read(dir)
			require.NoError(b, err)
			require.Equal(b, i == 1, m.Shards[0].SourceID == m.Shards[0].MasterID)
			require.EqualValues(b, 200, m.Shards[0].Keys)
			require.InDelta(b, float64(m.Shards[0].Bytes)/1000, m.Finished.Sub(m.Started).Seconds(), 0.5)
		}
	})
}

func TestBackupAsksAgainWhetherARestoreIsUnfinished(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		plan, err := b.Admin.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})
		require.NoError(b, err)
		a := b.Before(1, "exists", func() { b.Do(b.Masters[0], "DEL", "list") })
		require.Error(b, b.Try(a.Restore(b.Context(), golden, admin.CopyOptions{})))

		nodes := b.Server(b.Masters[0]).(*clustertest.Cluster)
		nodes.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "exists"}, Kind: clustertest.Reset})
		require.ErrorContains(b, plan.Run(b.Context(), nil), "unfinished restore")
	})
}

func TestRestoreNoticesAKeyThatWasLost(t *testing.T) {
	shape{Masters: 1}.Run(t, func(b *bed) {
		a := b.Before(1, "exists", func() { b.Do(b.Masters[0], "DEL", "list") })
		early, err := b.Admin.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})
		require.NoError(b, err)
		require.ErrorContains(b, b.Try(a.Restore(b.Context(), golden, admin.CopyOptions{})), `"list" is missing`)
		require.ErrorContains(b, early.Run(b.Context(), nil), "unfinished restore")
		require.ErrorContains(b, b.Try(a.Backup(b.Context(), b.TempDir(), admin.BackupOptions{})), "unfinished restore")
		require.Empty(b, b.Apply(a.Restore(b.Context(), golden, admin.CopyOptions{})), "no existing key differs")
		requireTypes(b)
	})
}

func TestRestoreWithManyBatchesInFlightEndsTruthfully(t *testing.T) {
	shape{Masters: 3}.Embedded(t, func(source *bed) {
		keys := slices.Concat(testbed.Keys(8000), testbed.KeysIn(1, 100))
		source.Fill(keys)
		dir, b := backupOf(source, func() {}), source.Another(shape{Masters: 2, NodeTimeout: time.Hour})
		restore := func(ctx context.Context, a *admin.Admin) error {
			plan, err := a.Restore(ctx, dir, admin.CopyOptions{})
			require.NoError(b, err)
			return plan.Run(ctx, nil)
		}
		hanging := b.Masters[1]
		hang := func() { assert.NoError(b, b.Server(hanging).Pause(hanging)) }

		ctx, cancel := context.WithTimeout(b.Context(), 10*time.Second)
		defer cancel()
		require.ErrorIs(b, restore(ctx, b.Before(1, "RESTORE", hang)), context.DeadlineExceeded)
		require.NoError(b, b.Server(hanging).Resume(hanging))
		require.ErrorContains(b, restore(b.Context(), b.Before(1, "RESTORE", hang)), "no progress")
		require.NoError(b, b.Server(hanging).Resume(hanging))

		lost := testbed.Key(0, 50)
		plan, err := b.Admin.Restore(b.Context(), dir, admin.CopyOptions{})
		require.NoError(b, err)
		err = plan.Run(b.Context(), func(p admin.Progress) {
			if p.Phase == "check keys" && p.Done == 0 {
				b.Do(b.Masters[0], "DEL", lost)
			}
		})
		require.ErrorContains(b, err, "8099 of 8100 keys are there, and key "+strconv.Quote(lost))
		require.NoError(b, restore(b.Context(), b.Admin))
		b.RequireKeys(keys)
	})
}

func TestPruneCountsOnlyIntactBackups(t *testing.T) {
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		parent := b.TempDir()
		for _, name := range []string{"z-oldest", "old", "intact", "damaged"} {
			b.Apply(b.Admin.Backup(b.Context(), filepath.Join(parent, name), admin.BackupOptions{}))
			time.Sleep(10 * time.Second)
		}
		require.NoError(b, os.Truncate(filepath.Join(parent, "damaged/shard-000.rdb"), 5))
		require.NoError(b, os.WriteFile(filepath.Join(parent, "old/notes.txt"), nil, 0o600))
		require.Error(b, b.Try(admin.Prune(b.Context(), parent, admin.Retention{})))
		b.Apply(admin.Prune(b.Context(), parent, admin.Retention{Last: 1, Within: 35 * time.Second}))
		require.NoDirExists(b, filepath.Join(parent, "z-oldest"))
		require.FileExists(b, filepath.Join(parent, "old/manifest.json"))
		b.Apply(admin.Prune(b.Context(), parent, admin.Retention{Last: 1}))
		left, _ := fs.Glob(os.DirFS(parent), "[io]*/*")
		require.Equal(b, []string{"intact/manifest.json", "intact/shard-000.rdb", "old/notes.txt"}, left)
	})
}

// If Prune is interrupted, the next Prune must finish its work. The slice `changes` lists the file operations of Prune
// in their order. To simulate each possible interruption, the test performs only the first 0, 1, 2, ... of these
// operations.
func TestKilledPruneIsFinished(t *testing.T) {
	const renamed = ".slotmesh-pruned-0123456789abcdef"
	changes := []func(*os.Root) error{
		func(r *os.Root) error { return r.Remove("1/" + archive.FileName(0)) },
		func(r *os.Root) error { return r.Remove("1/" + archive.FileName(1)) },
		func(r *os.Root) error { return r.Remove("1/" + archive.FileName(2)) },
		func(r *os.Root) error { return r.Rename("1", renamed) },
		func(r *os.Root) error { return r.Remove(renamed + "/manifest.json") },
	}
	for made := range len(changes) + 1 {
		parent, err := os.OpenRoot(t.TempDir())
		require.NoError(t, err)
		for _, name := range []string{"1", "2"} {
			require.NoError(t, os.CopyFS(filepath.Join(parent.Name(), name), os.DirFS(golden)))
		}
		for _, change := range changes[:made] {
			require.NoError(t, change(parent))
		}
		require.NoError(t, parent.Close())
		plan, err := admin.Prune(t.Context(), parent.Name(), admin.Retention{Last: 1})
		require.NoError(t, err)
		require.Empty(t, plan.Warnings)
		require.NoError(t, plan.Run(t.Context(), nil))
		left, _ := fs.Glob(os.DirFS(parent.Name()), "*")
		require.Equal(t, []string{"2"}, left)
		_, err = admin.Verify(t.Context(), filepath.Join(parent.Name(), "2"))
		require.NoError(t, err)
	}
}

func TestPruneLeavesDirectoriesOfOthersAlone(t *testing.T) {
	parent := t.TempDir()
	others := []string{"empty", ".slotmesh-pruned-notes", ".slotmesh-pruned-0123456789abcdef/notes"}
	for _, name := range others {
		require.NoError(t, os.MkdirAll(filepath.Join(parent, name), 0o700))
	}
	plan, err := admin.Prune(t.Context(), parent, admin.Retention{Last: 1})
	require.NoError(t, err)
	require.Empty(t, plan.Steps)
	require.Len(t, plan.Warnings, len(others))
	require.NoError(t, plan.Run(t.Context(), nil))
	for _, name := range others {
		require.DirExists(t, filepath.Join(parent, name))
	}
}
