//go:build integration

package admin_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// leaveRoom makes a master a cache with the given number of free bytes.
func leaveRoom(b *bed, room int64) {
	master := b.Masters[0]
	b.Do(master, "CONFIG", "SET", "maxmemory-policy", "allkeys-random")
	b.Do(master, "CONFIG", "SET", "maxmemory", b.Info(master).Int("used_memory")+room)
}

func evicted(b *bed) int64 { return b.Info(b.Masters[0]).Int("evicted_keys") }

func TestNoCopyEvictsKeys(t *testing.T) {
	t.Parallel()
	source, b := shape{Masters: 1}.Real(t), shape{Masters: 1}.Real(t)
	from, to := source.Masters[0], b.Masters[0]
	importAll := func() error { return b.Try(b.Admin.Import(t.Context(), source.ClientOptions(), admin.ImportOptions{})) }

	// At the target, these values take 80 times the size of their payloads.
	for i := range 100 {
		source.Do(from, "SETRANGE", fmt.Sprint("zeros", i), 200_000, i)
	}
	backup := backupOf(source, func() {})
	leaveRoom(b, 8<<20)
	require.ErrorIs(t, b.Try(b.Admin.Restore(t.Context(), backup, admin.CopyOptions{})), admin.ErrNoMemory)
	require.ErrorIs(t, importAll(), admin.ErrNoMemory)
	require.Zero(t, evicted(b))
	b.Do(to, "CONFIG", "SET", "maxmemory", 0)

	// At the source, the replies to DUMP count.
	source.Do(from, "FLUSHALL", "SYNC")
	for i := range 100 {
		source.Do(from, "SET", testbed.Key(i, 0), noise(100_000))
	}
	leaveRoom(source, 2<<20)
	require.NoError(t, importAll())
	source.Do(from, "CONFIG", "SET", "maxmemory", 0)
	source.Do(from, "SET", "large", noise(3<<20))
	leaveRoom(source, 2<<20)
	require.ErrorIs(t, importAll(), admin.ErrNoMemory)
	require.Zero(t, evicted(source))
	source.Do(from, "DEL", "large")
	leaveRoom(source, 300<<10)
	require.ErrorContains(t, importAll(), "bytes left below maxmemory")
	leaveRoom(source, 2<<20)

	// A source that begins to evict fails the import. A cache that was evicting before does not.
	plan, err := b.Admin.Import(t.Context(), source.ClientOptions(), admin.ImportOptions{})
	leaveRoom(source, -1<<20)
	require.ErrorContains(t, b.Try(plan, err), "the source has evicted")
	source.Do(from, "CONFIG", "SET", "maxmemory", source.Info(from).Int("used_memory"))
	require.NoError(t, importAll())
	require.Greater(t, source.Info(from).Keys(), int64(70))
}

func TestRestoreCountsTheMemoryOfBatchesInFlight(t *testing.T) {
	t.Parallel()
	source, b := shape{Masters: 1}.Real(t), shape{Masters: 1}.Real(t)
	source.Fill(testbed.Keys(60_000))
	backup := backupOf(source, func() {})
	leaveRoom(b, 3<<20) // enough for the names and payloads, so the plan does not refuse
	plan, err := b.Admin.Restore(t.Context(), backup, admin.CopyOptions{})
	require.NoError(t, err)
	require.ErrorIs(t, plan.Run(t.Context(), nil), admin.ErrNoMemory)
	require.Greater(t, b.Info(b.Masters[0]).Keys(), int64(1000))
	require.Zero(t, evicted(b))
}

// The test is not parallel, because it counts the allocations of the process.
func TestAbsurdFilesAreRefusedInLittleMemory(t *testing.T) {
	const size = 128 << 20
	for name, content := range map[string]string{
		"value/dump.rdb":        "REDIS0009\x00\x01k\x80\x07\xff\xff\xf0",
		"name/dump.rdb":         "REDIS0009\x00\x80\x07\xff\xff\xf0",
		"large/manifest.json":   "{",
		"ranges/nodes.json":     `[{"name":"id","slots":[` + strings.Repeat("[0,16383],", 10_000) + `[0]]}]`,
		"many-nodes/nodes.json": "[" + strings.Repeat("{},", 1<<20) + "{}]",
	} {
		name = filepath.Join(t.TempDir(), name)
		dir := filepath.Dir(name)
		require.NoError(t, os.Mkdir(dir, 0o700))
		require.NoError(t, os.WriteFile(name, []byte(content), 0o600))
		if filepath.Base(name) == "nodes.json" {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "redis-node-id.rdb"), nil, 0o600))
		} else {
			require.NoError(t, os.Truncate(name, size))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := admin.Verify(t.Context(), dir)
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, admin.ErrInvalidBackup, name)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2*size), name)
	}
}
