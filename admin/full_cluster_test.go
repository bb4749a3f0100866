//go:build integration

package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// A backup makes a master keep a replication backlog, which counts toward maxmemory.
const smallBacklog = "repl-backlog-size 64kb"

// fillSlots writes values of 10 KB that cannot be compressed into the first slots.
func fillSlots(b *bed, slots, each int) { fillSlotsFor(b, slots, each, 0) }

func fillSlotsFor(b *bed, slots, each int, ttl time.Duration) {
	pipe, value := b.Client().Pipeline(), noise(10_000)
	for _, key := range testbed.KeysIn(slots, each) {
		pipe.Set(b.Context(), key, value, ttl)
	}
	_, err := pipe.Exec(b.Context())
	require.NoError(b, err)
}

func TestCacheThatEvictsAnywayNeedsNoOption(t *testing.T) {
	t.Parallel()
	cache := shape{Masters: 1, Spares: 1, Config: []string{"maxmemory 8mb", "maxmemory-policy allkeys-random", smallBacklog}}
	b := cache.Real(t)
	ctx, first, second := t.Context(), b.Masters[0], b.Spares[0]
	fillSlots(b, 20, 60)
	require.Greater(t, evicted(b), int64(200))
	backup := backupOf(b, func() {})

	b.Apply(b.Admin.AddNode(ctx, second, ""))
	b.Apply(b.Admin.Reshard(ctx, second, firstSlots(20), admin.MoveOptions{}))
	fillSlots(b, 20, 120) // a cache that has room does not evict anyway
	b.Apply(b.Admin.RemoveNode(ctx, []string{second}, admin.MoveOptions{}))
	require.Greater(t, b.Info(first).Keys(), int64(300))

	b.Do(first, "FLUSHALL", "SYNC")
	b.Do(first, "CONFIG", "SET", "maxmemory", "6mb")
	require.ErrorIs(t, b.Try(b.Admin.Restore(ctx, backup, admin.CopyOptions{})), admin.ErrNoMemory, "a smaller cache")
	b.Do(first, "CONFIG", "SET", "maxmemory", "8mb")
	b.Apply(b.Admin.Restore(ctx, backup, admin.CopyOptions{}))
	require.Greater(t, b.Info(first).Keys(), int64(300))
}

func TestCacheWithLastingKeysGivesSlotsAwayButIsNotOverfilled(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Spares: 1, Config: []string{"maxmemory 8mb", "maxmemory-policy volatile-random", smallBacklog}}.Real(t)
	ctx, first, second := t.Context(), b.Masters[0], b.Spares[0]
	check := b.Fill([]string{testbed.Key(0, 1000), testbed.Key(19, 1000)})
	b.Apply(b.Admin.AddNode(ctx, second, ""))
	fillSlotsFor(b, 20, 60, time.Hour)
	require.Greater(t, evicted(b), int64(200))

	plan, err := b.Admin.Reshard(ctx, second, firstSlots(10), admin.MoveOptions{})
	fillSlotsFor(b, 20, 70, time.Hour) // the source goes on evicting
	b.Apply(plan, err)
	check()

	fillSlotsFor(b, 20, 120, time.Hour)
	require.ErrorIs(t, b.Try(b.Admin.Reshard(ctx, first, firstSlots(10), admin.MoveOptions{})), admin.ErrNoMemory)
	check()
}

func TestHeavy_CacheThatHasRoomOnlyThroughANewShardCanShrinkAgain(t *testing.T) {
	t.Parallel()
	for name, isCache := range map[string]bool{"cache": true, "store that was full once": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := shape{Masters: 1, Spares: 1, Config: []string{"maxmemory 16mb", "maxmemory-policy allkeys-random", smallBacklog}}.Real(t)
			ctx, client, first, second := t.Context(), b.Client(), b.Masters[0], b.Spares[0]
			keys, value := testbed.Keys(20_000), noise(2000)
			written := 0
			writeUntil := func(done func() bool) {
				for ; !done(); written += 50 {
					pipe := client.Pipeline()
					for _, key := range keys[written : written+50] {
						pipe.Set(ctx, key, value, 0)
					}
					_, err := pipe.Exec(ctx)
					require.NoError(t, err)
				}
			}
			writeUntil(func() bool { return evicted(b) > 1000 })
			if !isCache {
				require.NoError(t, client.Del(ctx, keys[:written/2]...).Err())
			}
			b.Apply(b.Admin.AddNode(ctx, second, ""))
			b.Apply(b.Admin.Reshard(ctx, second, firstSlots(4096), admin.MoveOptions{}))
			writeUntil(func() bool { return b.Info(first).FreeMemory() < 1<<20 })
			require.Positive(t, b.Info(first).FreeMemory())
			require.Zero(t, b.Info(second).Int("evicted_keys"))

			err := b.Try(b.Admin.RemoveNode(ctx, []string{second}, admin.MoveOptions{}))
			if isCache {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, admin.ErrNoMemory)
			}
		})
	}
}

func TestKeysFitIntoTheMasterThatTheyCameFrom(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2, Config: []string{smallBacklog}}.Real(t)
	ctx, full, other := t.Context(), b.Masters[0], b.Masters[1]
	fillSlots(b, 300, 10)
	backup := backupOf(b, func() {})
	b.Do(full, "CONFIG", "SET", "maxmemory", b.Info(full).Int("used_memory")*100/93)
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		b.Do(full, "CONFIG", "SET", "maxmemory-policy", policy)
		b.Apply(b.Admin.Reshard(ctx, other, firstSlots(30), admin.MoveOptions{}))
		b.Apply(b.Admin.Reshard(ctx, full, firstSlots(30), admin.MoveOptions{}))
		require.EqualValues(t, 3000, b.Info(full).Keys(), policy)
		b.Do(full, "FLUSHALL", "SYNC")
		b.Apply(b.Admin.Restore(ctx, backup, admin.CopyOptions{}))
		require.EqualValues(t, 3000, b.Info(full).Keys(), policy)
	}
	require.Zero(t, evicted(b))
}

func TestMoveEvictsNoKeyOfItsSourceOrSaysSo(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 2}.Real(t)
	ctx, source, target := t.Context(), b.Masters[0], b.Masters[1]
	var keys []string
	for i := range 10_000 {
		keys = append(keys, fmt.Sprintf("%s:%0100d", testbed.Key(0, i), 0))
	}
	check := b.Fill(append(keys, testbed.Key(1, 0)))
	b.Fill(testbed.Keys(20_000))

	b.Health() // with its connection open, the plan itself needs no memory
	leaveRoom(b, 90<<10)
	require.ErrorIs(t, b.Try(b.Admin.Reshard(ctx, target, firstSlots(1), admin.MoveOptions{})), admin.ErrNoMemory)
	leaveRoom(b, 400<<10)
	b.Apply(b.Admin.Reshard(ctx, target, firstSlots(1), admin.MoveOptions{}))
	require.Zero(t, evicted(b))
	check()

	plan, err := b.Admin.Reshard(ctx, target, firstSlots(2), admin.MoveOptions{})
	leaveRoom(b, -100<<10)
	b.Do(source, "CONFIG", "SET", "maxmemory", 0)
	err = b.Try(plan, err)
	require.ErrorIs(t, err, admin.ErrDataAtRisk)
	require.ErrorContains(t, err, fmt.Sprintf("has evicted %d keys during the move", evicted(b)))
	b.RequireSettled()
}
