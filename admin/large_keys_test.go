//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// noise returns a value that cannot be compressed.
func noise(size int) string {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	return string(value)
}

func requireCompression(b *bed, want string) {
	for _, addr := range b.Masters {
		require.Equal(b, []any{"rdbcompression", want}, b.Do(addr, "CONFIG", "GET", "rdbcompression"))
	}
}

func TestCompressionIsSkippedOnlyWhereItIsInVainAndAllowed(t *testing.T) {
	t.Parallel()
	b, key, random := shape{Masters: 2}.Real(t), testbed.Key(0, 0), noise(1<<20)
	for i, c := range []struct {
		value, setting, rule string
		skipped              bool
	}{
		{random, "yes", "+@all", true},
		{strings.Repeat("x", 1<<20), "yes", "+@all", false},
		{random, "no", "+@all", false},
		{random, "yes", "-multi", false},
		{random, "yes", "-exec", false},
		{random, "yes", "-config|set", false},
		{random, "yes", "-getrange", false},
	} {
		from, to := b.Masters[i%2], b.Masters[1-i%2]
		for _, addr := range b.Masters {
			b.Do(addr, "CONFIG", "SET", "rdbcompression", c.setting)
		}
		b.Do(from, "SET", key, c.value)
		b.Do(from, "CONFIG", "RESETSTAT")
		b.Do(from, "ACL", "SETUSER", "default", c.rule)
		require.Len(t, b.Apply(b.Admin.Reshard(t.Context(), to, firstSlots(1), keyByKey)), 1, "case %d", i)
		b.Do(from, "ACL", "SETUSER", "default", "+@all")
		require.Equal(t, c.skipped, strings.Contains(b.Do(from, "INFO", "commandstats").(string), "config|set:calls=2"), "case %d", i)
		require.True(t, c.value == b.Do(to, "GET", key), "case %d", i)
		requireCompression(b, c.setting)
	}
}

func TestKilledMoveOfLargeKeysLeavesCompressionOn(t *testing.T) {
	testbed.Slow(t)
	t.Parallel()
	b, value := shape{Masters: 2, Replicas: 1}.Real(t), noise(1<<20)
	check, stop := b.Fill(testbed.KeysIn(1, 2)), b.Load(1)
	large := testbed.KeysIn(1, 5)[2:]
	for _, key := range large {
		b.Do(b.Masters[0], "SET", key, value)
	}
	for round := 1; b.Kills < kills(8); round++ {
		to := b.Masters[round%2]
		b.Interrupt(4, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			return a.Reshard(ctx, to, firstSlots(1), keyByKey)
		}, func() { requireCompression(b, "yes") })
		b.RequireSettled()
		for _, key := range large {
			require.True(t, value == b.Do(to, "GET", key))
		}
		b.AwaitReplicas()
		require.EqualValues(t, 0, b.Do(b.Replicas[1-round%2], "CLUSTER", "COUNTKEYSINSLOT", 0))
	}
	stop()
	check()
}

// Slots move in groups of 128, so slot 128 belongs to the second group. The keys of that group are measured early,
// while the first group is still moving. A key that is too large must be refused in this case too.
func TestLargeKeyOfALaterGroupIsRefusedBeforeItsSlotOpens(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		opts := admin.MoveOptions{KeyByKey: true, MaxKeyBytes: 1000}
		b.Fill([]string{testbed.Key(128, 0), testbed.Key(256, 0)})
		grow := func(slot int) { b.Do(b.Masters[0], "SET", testbed.Key(slot, 0), noise(2000)) }
		grow(128)
		require.ErrorIs(b, b.Try(b.Admin.Reshard(b.Context(), b.Masters[1], firstSlots(129), opts)), admin.ErrKeyTooLarge)
		require.Equal(b, 8192+128, b.SlotCounts()[b.Masters[1]])

		b.Do(b.Masters[0], "DEL", testbed.Key(128, 0))
		slow := b.Before(1, "IMPORTING", func() { time.Sleep(2 * time.Second); grow(256) })
		require.ErrorIs(b, b.Try(slow.Reshard(b.Context(), b.Masters[1], firstSlots(257), opts)), admin.ErrKeyTooLarge)
		b.RequireSettled()
	})
}

// The keys must be listed in short pipelines, because the source node serves no other client while it answers a
// pipeline.
func TestKeysOfAGroupAreListedInSmallParts(t *testing.T) {
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		const slots, keysInSlot = 80, 100
		check := b.Fill(testbed.KeysIn(slots, keysInSlot))
		var listed atomic.Int64
		a := b.Watched(func(request []byte) {
			n := bytes.Count(request, []byte("\n20000\r")) // 20000 is the count argument of the first GETKEYSINSLOT for each slot
			listed.Add(int64(n))
			assert.LessOrEqual(b, n*keysInSlot, 500)
		})
		b.Apply(a.Reshard(b.Context(), b.Masters[1], firstSlots(slots), keyByKey))
		require.EqualValues(b, slots, listed.Load())
		check()
	})
}

func TestRepairsListKeysInSmallParts(t *testing.T) {
	for name, strays := range map[string]bool{"open slots": false, "stray keys": true} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 2}.Embedded(t, func(b *bed) {
				const slots, keysInSlot = 12, 100
				keys := testbed.KeysIn(slots, keysInSlot)
				check := b.Fill(keys)
				for slot := range slots {
					if strays {
						b.Open(slot, b.Masters[0], b.Masters[1], keys[slot*keysInSlot:][:keysInSlot]...)
						stable(b, slot, b.Masters...)
					} else {
						b.Open(slot, b.Masters[0], b.Masters[1])
					}
				}
				var listed atomic.Int64
				var moving atomic.Bool
				a := b.Watched(func(request []byte) {
					if bytes.Contains(request, []byte("\nMIGRATE\r")) {
						moving.Store(true)
					} else if !moving.Load() { // count only the listings before the first MIGRATE; later ones find the slots empty
						n := bytes.Count(request, []byte("\nGETKEYSINSLOT\r"))
						listed.Add(int64(n))
						assert.LessOrEqual(b, n*keysInSlot, 500)
					}
				})
				b.Apply(a.Fix(b.Context(), admin.FixOptions{}))
				require.EqualValues(b, slots, listed.Load())
				b.RequireSettled()
				check()
			})
		})
	}
}
