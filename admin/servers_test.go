//go:build integration

package admin_test

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// These tests need what embedded nodes lack: memory limits, counters, redis-cli, and the features of newer servers.
func TestOnRealServers(t *testing.T) {
	t.Parallel()
	shared := shape{Masters: 2}.Real(t)
	for _, c := range []struct {
		name string
		test func(*bed)
	}{
		{"MetricsCountCommands", metricsCountCommands},
		{"SkewNamesItsCause", skewNamesItsCause},
		{"FullTargetIsRefused", fullTargetIsRefused},
		{"TargetThatRefusesWritesGetsNoSlots", targetThatRefusesWritesGetsNoSlots},
		{"ToolsAcceptEachOther", toolsAcceptEachOther},
		{"ImportReadsAPlainServer", importReadsAPlainServer},
		{"RestoreReadsTheBackupOfRedisCLI", restoreReadsTheBackupOfRedisCLI},
		{"RestoreWarnsOfALibraryWithTwoVersions", restoreWarnsOfALibraryWithTwoVersions},
		{"RestoreKeepsOrNamesOtherDatabases", restoreKeepsOrNamesOtherDatabases},
		{"LimitsOfTheTargetAreCheckedBeforeTheFirstWrite", limitsOfTheTargetAreCheckedBeforeTheFirstWrite},
		{"FailedAtomicMigrationGivesItsReason", failedAtomicMigrationGivesItsReason},
		{"BackupKeepsExpiringFields", backupKeepsExpiringFields},
		{"RebalanceSeparatesHotSlots", rebalanceSeparatesHotSlots},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := *shared
			b.T = t
			require.NoError(t, b.Client().FlushAll(t.Context()).Err())
			b.Apply(b.Admin.Reshard(t.Context(), b.Masters[0], firstSlots(8192), keyByKey))
			c.test(&b)
		})
	}
}

func metricsCountCommands(b *bed) {
	_, err := b.Admin.Metrics(b.Context())
	require.NoError(b, err)
	b.Fill(testbed.KeysIn(1, 30))()
	require.NoError(b, b.Client().MGet(b.Context(), testbed.Keys(10)...).Err())
	m, err := b.Admin.Metrics(b.Context())
	require.NoError(b, err)
	require.EqualValues(b, 30, m.Total.Keys)
	require.InDelta(b, 30, m.Total.PerSecond.Hits*m.Interval.Seconds(), 0.01)
	require.InDelta(b, 0.75, m.Total.PerSecond.HitRate(), 0.001)
	require.Positive(b, m.Total.PerSecond.Latency())
	require.Equal(b, m.Nodes[0].MemoryBytes+m.Nodes[1].MemoryBytes, m.Total.MemoryBytes)
}

func skewNamesItsCause(b *bed) {
	b.Fill(append(testbed.KeysIn(1, 3000), testbed.Keys(100)...))
	require.NoError(b, b.Client().Set(b.Context(), "big", strings.Repeat("x", 20000), 0).Err())
	s, err := b.Admin.Skew(b.Context(), admin.SkewOptions{Samples: 300})
	require.NoError(b, err)
	require.Less(b, s.Sampled, int64(500))
	require.Equal(b, "big", s.BigKeys[0].Name)
	require.Equal(b, []admin.KeyLoad{{Name: hashtag.ForSlot(0), Keys: 3000, Bytes: s.BigSlots[0].Bytes}}, s.Tags)
	require.InDelta(b, 2, s.Imbalance[admin.ByKeys], 0.1)
}

func fullTargetIsRefused(b *bed) {
	to := b.Masters[1]
	b.Do(to, "CONFIG", "SET", "maxmemory", 1)
	defer b.Do(to, "CONFIG", "SET", "maxmemory", 0)
	require.True(b, testbed.Finds(b.Health(), "memory"))
	b.Do(to, "CONFIG", "SET", "maxmemory", "8mb")
	b.Do(b.Masters[0], "SETRANGE", testbed.Key(0, 0), 8<<20, "x")
	require.ErrorIs(b, b.Try(b.Admin.Reshard(b.Context(), to, firstSlots(1), atomically)), admin.ErrNoMemory)
	b.RequireSettled()
}

func targetThatRefusesWritesGetsNoSlots(b *bed) {
	to := b.Masters[1]
	b.Do(to, "CONFIG", "SET", "min-replicas-to-write", 1)
	defer b.Do(to, "CONFIG", "SET", "min-replicas-to-write", 0)
	_, err := b.Admin.Reshard(b.Context(), to, firstSlots(1), admin.MoveOptions{})
	require.ErrorContains(b, err, "min-replicas-to-write")
}

func cli(b *bed, args ...string) (string, error) {
	args = slices.Concat([]string{"-a", testbed.Password, "--cluster"}, args, []string{"--cluster-yes"})
	// Write the output to a file. With a pipe, every progress dot that redis-cli prints would wake this process, and
	// disturb the client whose latency is being measured.
	file, err := os.CreateTemp(b.TempDir(), "")
	require.NoError(b, err)
	defer file.Close()
	cmd := exec.CommandContext(b.Context(), realcluster.Tool(b, "redis-cli"), args...)
	cmd.Stdout, cmd.Stderr = file, file
	err = cmd.Run()
	out, readErr := os.ReadFile(file.Name())
	require.NoError(b, readErr)
	return string(out[max(0, len(out)-2000):]), err
}

func cliReshard(b *bed, from, to string, slots int) (string, error) {
	return cli(b, "reshard", from, "--cluster-from", b.ID(from), "--cluster-to", b.ID(to), "--cluster-slots", strconv.Itoa(slots))
}

func toolsAcceptEachOther(b *bed) {
	check, from, to := b.Fill(testbed.KeysIn(4, 30)), b.Masters[0], b.Masters[1]
	out, err := cliReshard(b, from, to, 2)
	require.NoError(b, err, out)
	b.RequireSettled()

	b.Do(from, "ACL", "SETUSER", "default", "-migrate")
	out, _ = cliReshard(b, from, to, 1)
	b.Do(from, "ACL", "SETUSER", "default", "+@all")
	require.True(b, testbed.Finds(b.Health(), "open-slot"), out)
	b.Apply(b.Admin.Reshard(b.Context(), to, firstSlots(4), atomically))
	out, err = cli(b, "check", from)
	require.NoError(b, err, out)
	check()
}

func importReadsAPlainServer(b *bed) {
	s := realcluster.Start(b, realcluster.Config{Standalone: true})
	_, err := s.Do(b.Context(), s.Addrs()[0], "MSET", "key:0", "key:0", "key:1", "key:1", "other", 1)
	require.NoError(b, err)
	_, err = s.Do(b.Context(), s.Addrs()[0], "COPY", "other", "other", "DB", 3)
	require.NoError(b, err)
	plan, err := b.Admin.Import(b.Context(), slotmesh.Options{Addrs: s.Addrs()}, admin.ImportOptions{})
	require.NoError(b, err)
	require.Contains(b, plan.String(), "1 keys outside database 0")
	run := func() error {
		return b.Try(b.Admin.Import(b.Context(), slotmesh.Options{Addrs: s.Addrs()}, admin.ImportOptions{Match: "key:*"}))
	}
	b.Do(b.Masters[0], "CONFIG", "SET", "maxmemory", 1)
	assert.ErrorIs(b, run(), admin.ErrNoMemory)
	b.Do(b.Masters[0], "CONFIG", "SET", "maxmemory", 0)
	require.NoError(b, run())
	b.RequireKeys(testbed.Keys(2))
	require.EqualValues(b, 2, b.Client().DBSize(b.Context()).Val())

	var found *admin.DifferenceError
	require.ErrorAs(b, plan.Run(b.Context(), nil), &found)
	require.EqualValues(b, 1, found.Missing, "the key of database 3")
	require.EqualValues(b, 3, b.Client().DBSize(b.Context()).Val())
	b.Apply(b.Admin.Import(b.Context(), slotmesh.Options{Addrs: s.Addrs()}, admin.ImportOptions{SkipOtherDBs: true}))
	third := slotmesh.Options{Addrs: s.Addrs(), DB: 3}
	require.ErrorContains(b, b.Try(b.Admin.Import(b.Context(), third, admin.ImportOptions{})), "has no database 3")
	b.Apply(b.Admin.Import(b.Context(), third, admin.ImportOptions{ToDB0: true}))
}

func failedAtomicMigrationGivesItsReason(b *bed) {
	realcluster.RequireAtomicMigration(b)
	check := b.Fill(testbed.KeysIn(1, 5))
	if realcluster.ServerVersion(b).Kind == realcluster.Valkey(9, 0).Kind {
		b.Do(b.Masters[0], "CONFIG", "SET", "masterauth", "wrong")
		defer b.Do(b.Masters[0], "CONFIG", "SET", "masterauth", testbed.Password)
	} else {
		b.Do(b.Masters[1], "DEBUG", "ASM-FAILPOINT", "import-main-channel", "connecting")
		defer b.Do(b.Masters[1], "DEBUG", "ASM-FAILPOINT", "", "")
	}
	err := b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), atomically))
	require.ErrorContains(b, err, "without Atomic")
	require.Regexp(b, "AUTH|channel", err.Error())
	b.Apply(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(1), keyByKey))
	check()
}

func backupKeepsExpiringFields(b *bed) {
	realcluster.RequireAtLeast(b, realcluster.Redis(7, 4), realcluster.Valkey(9, 0))
	master, key, dir := b.Masters[0], testbed.Key(0, 0), b.TempDir()
	b.Do(master, "HSET", key, "a", 1)
	b.Do(master, "HPEXPIREAT", key, expiry, "FIELDS", 1, "a")
	b.Apply(b.Admin.Backup(b.Context(), dir, admin.BackupOptions{}))
	b.Do(master, "FLUSHALL")
	b.Apply(b.Admin.Restore(b.Context(), dir, admin.CopyOptions{}))
	require.Equal(b, []any{expiry}, b.Do(master, "HPEXPIRETIME", key, "FIELDS", 1, "a"))
}

func rebalanceSeparatesHotSlots(b *bed) {
	realcluster.RequireAtLeast(b, realcluster.Redis(8, 2), realcluster.Valkey(8, 0))
	b = shape{Masters: 2, Config: []string{"cluster-slot-stats-enabled yes"}}.Real(b.T)
	stop := b.Load(8)
	b.Apply(b.Admin.Rebalance(b.Context(), admin.RebalanceOptions{By: admin.ByTraffic}))
	stop()
	m, err := b.Admin.Metrics(b.Context())
	require.NoError(b, err)
	for _, n := range m.Nodes {
		require.Less(b, n.TopSlots[0].Slot, uint16(8))
		require.Positive(b, n.TopSlots[0].CPUSeconds)
	}
}
