//go:build integration

package conformance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// testMigrationUnderLoad moves many slots to other masters and back while clients read and write.
// In the soak the clients make ten times as many calls, with ten times as many keys.
func testMigrationUnderLoad(t *testing.T, c Cluster) {
	const (
		counters = 100
		callers  = 16
		slots    = 40
	)
	keyCount, incrs := 1_000, int64(10_000)
	if integration.Soak() {
		keyCount, incrs = 10_000, 100_000
	}
	client, _ := connect(t, c)
	ctx := testContext(t)

	pairs := make([]batch.Pair, keyCount)
	keys := make([]string, keyCount)
	for i := range pairs {
		keys[i] = fmt.Sprintf("%s:%d", t.Name(), i)
		pairs[i] = batch.Pair{Key: keys[i], Value: strconv.Itoa(i)}
	}
	_, err := batch.MSet(ctx, client, pairs)
	require.NoError(t, err)

	// Place the counter keys in the slots that will be migrated.
	moving := make([]uint16, slots)
	for i := range moving {
		moving[i] = hashtag.Slot(keys[i])
	}
	counter := make([]string, counters)
	for i := range counter {
		counter[i] = fmt.Sprintf("{%s}%s:count:%d", hashtag.ForSlot(moving[i%slots]), t.Name(), i)
	}
	_, err = batch.Del(ctx, client, counter)
	require.NoError(t, err)

	// share is the number of INCR calls to wait for between two slot moves. Without this pause, a fast
	// cluster would move slots all the time, which would slow down the clients too much.
	share := incrs / (4 * slots)
	var moves atomic.Int64
	moved := make(chan error, 1)
	stop, turn := make(chan struct{}), make(chan struct{}, 1)
	next := func() {
		select {
		case turn <- struct{}{}:
		default: // the channel already contains the signal for the next move
		}
	}
	asked := func() bool { return client.Stats().Asked > 0 }
	go func() { moved <- migrateUntil(ctx, c, moving, turn, stop, &moves, asked) }()

	var (
		work  sync.WaitGroup
		left  atomic.Int64
		added [counters]atomic.Int64
		reads atomic.Int64
	)
	left.Store(incrs)
	failed := make(chan error, callers+2)
	for range callers {
		work.Go(func() {
			for {
				n := left.Add(-1)
				if n < 0 {
					return
				}
				if n%share == 0 {
					next()
				}
				i := rand.IntN(counters)
				if err := client.Incr(ctx, counter[i]).Err(); err != nil {
					failed <- fmt.Errorf("incr %s: %w", counter[i], err)
					return
				}
				added[i].Add(1)
			}
		})
	}
	work.Go(func() {
		for left.Load() > 0 || moves.Load() < slots {
			if err := readAll(ctx, client, keys); err != nil {
				failed <- err
				return
			}
			reads.Add(1)
			if left.Load() <= 0 {
				next()
			}
		}
	})
	work.Wait()
	close(stop)
	require.NoError(t, <-moved)
	select {
	case err := <-failed:
		t.Fatal(err)
	default:
	}

	total := int64(0)
	for i, key := range counter {
		n, err := client.Get(ctx, key).Int64()
		if err != redis.Nil {
			require.NoError(t, err)
		}
		require.Equal(t, added[i].Load(), n, "an INCR was lost or repeated: %s", key)
		total += n
	}
	require.EqualValues(t, incrs, total)
	stats := client.Stats()
	t.Logf("%d slot moves under %d INCRs and %d MGETs of %d keys: %d MOVED, %d ASK, %d retries, %d splits",
		moves.Load(), total, reads.Load(), keyCount, stats.Moved, stats.Asked, stats.Retries, stats.Splits)
	require.GreaterOrEqual(t, moves.Load(), int64(slots))
	require.Positive(t, stats.Moved)
	require.Positive(t, stats.Asked)
}

// migrateUntil repeatedly moves the given slots to another master and back. It moves one slot for each signal on the
// channel `turn`. When the channel `stop` is closed, it returns every slot to its original master.
func migrateUntil(ctx context.Context, c Cluster, slots []uint16, turn, stop <-chan struct{}, moves *atomic.Int64, asked func() bool) error {
	origin := make(map[uint16]string)
	defer func() {
		for slot, addr := range origin {
			_ = c.Migrate(context.WithoutCancel(ctx), slot, addr)
		}
	}()
	for i := 0; ; i++ {
		select {
		case <-stop:
			return nil
		case <-turn:
		}
		slot := slots[i%len(slots)]
		from, err := c.Owner(ctx, slot)
		if err != nil {
			return err
		}
		to, away := origin[slot]
		if away {
			delete(origin, slot)
		} else {
			origin[slot] = from
			to = otherThan(c.Masters(), from, i)
		}
		if asked() {
			err = c.Migrate(ctx, slot, to)
		} else {
			err = migrateSlowly(ctx, c, slot, to, stop, asked)
		}
		if err != nil {
			return fmt.Errorf("slot %d from %s to %s: %w", slot, from, to, err)
		}
		moves.Add(1)
	}
}

// migrateSlowly migrates a slot, but delays the final step until a client has received an ASK redirect. A quick
// migration might finish without causing any ASK.
func migrateSlowly(ctx context.Context, c Cluster, slot uint16, to string, stop <-chan struct{}, asked func() bool) error {
	if err := c.BeginMigration(ctx, slot, to); err != nil {
		return err
	}
	if _, err := c.MoveKeys(ctx, slot, -1); err != nil {
		return err
	}
	for !asked() {
		select {
		case <-stop:
			return c.FinishMigration(ctx, slot)
		case <-time.After(pollEvery):
		}
	}
	return c.FinishMigration(ctx, slot)
}

func otherThan(addrs []string, not string, n int) string {
	for ; ; n++ {
		if addr := addrs[n%len(addrs)]; addr != not {
			return addr
		}
	}
}

// readAll reads all keys and checks that keys[i] has the value i.
func readAll(ctx context.Context, client *slotmesh.Client, keys []string) error {
	values, err := batch.MGet(ctx, client, keys)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if got, ok := values.At(i); !ok || got != strconv.Itoa(i) {
			return fmt.Errorf("key %s: got %q (present: %v), want %d", key, got, ok, i)
		}
	}
	return nil
}
