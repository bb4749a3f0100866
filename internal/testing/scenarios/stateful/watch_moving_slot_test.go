//go:build integration

package stateful_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestSlotMovesInsideFunction(t *testing.T) {
	for _, isIdempotent := range []bool{false, true} {
		harness.Run(t, func(c *harness.Cluster) {
			t, ctx, slot := c.T, c.Context(), c.NewSlot()
			key := harness.KeyIn(slot, "n")
			_, to, _ := c.OwnerAndOthers(slot)
			runs := 0
			move := func() {
				if runs++; runs == 1 {
					c.MoveSlot(slot, to)
					c.MustDo(to, "set", key, 10)
				}
			}
			if isIdempotent {
				ctx = slotmesh.Idempotent(ctx)
			} else {
				require.Equal(t, redis.TxFailedErr, add(ctx, c.Client, key, move))
				require.Equal(t, 1, runs, "the function may have effects of its own")
			}
			require.NoError(t, add(ctx, c.Client, key, move))
			require.Equal(t, 2, runs)
			require.Equal(t, "11", c.Value(key))
		})
	}
}

// A payment goes through unless the account is frozen. Another client freezes it at the slot's next master.
func TestWatchNoticesTheCreationOfAKeyInAMovingSlot(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		frozen, balance := harness.KeyIn(slot, "frozen"), harness.KeyIn(slot, "balance")
		require.NoError(t, c.Client.Set(ctx, balance, 100, 0).Err())
		err := c.Client.Watch(ctx, func(tx *redis.Tx) error {
			c.OpenSlot(slot, 0)
			require.NoError(t, c.Client.Set(ctx, frozen, 1, 0).Err())
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.DecrBy(ctx, balance, 10).Err() })
			require.NoError(t, c.FinishMigration(ctx, slot))
			return err
		}, frozen)
		require.Equal(t, redis.TxFailedErr, err)
		require.Equal(t, "100", c.Value(balance))
	})
}

// A caller's loop has few attempts, and must not use them up while nothing can succeed.
func TestWatchReportsAFailedTransactionOnlyOnceItsKeysAreServed(t *testing.T) {
	const outage = 2 * time.Second
	for name, begin := range map[string]func(c *harness.Cluster, slot uint16) (end func()){
		"moving slot": func(c *harness.Cluster, slot uint16) func() {
			c.OpenSlot(slot, 0)
			return func() { assert.NoError(c.T, c.FinishMigration(c.Context(), slot)) }
		},
		"loading node": func(c *harness.Cluster, _ uint16) func() {
			reads, writes := c.AnswerAll(clustertest.Selector{Command: "exists"}, harness.Loading), c.AnswerAll(clustertest.Selector{Command: "copy"}, harness.Loading)
			return func() { reads.Remove(); writes.Remove() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				t, ctx, slot := c.T, c.Context(), c.NewSlot()
				from, to := harness.KeyIn(slot, "from"), harness.KeyIn(slot, "to")
				require.NoError(t, c.Client.Set(ctx, from, "v", 0).Err())
				runs, began := 0, time.Now()
				copyKey := func(tx *redis.Tx) error {
					runs++
					_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Do(ctx, "copy", from, to).Err() })
					return err
				}
				time.AfterFunc(outage, begin(c, slot))
				require.Equal(t, redis.TxFailedErr, c.Client.Watch(ctx, copyKey, from))
				require.GreaterOrEqual(t, time.Since(began), outage)
				require.NoError(t, c.Client.Watch(ctx, copyKey, from))
				require.Equal(t, 2, runs)
			})
		})
	}
}

// While a slot migrates, transactions work with the keys that have already
// moved, and with the keys that are still at the old node.
func TestHalfOfSlotHasMoved(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		keys := make([]string, 4)
		for i := range keys {
			keys[i] = harness.KeyIn(slot, strconv.Itoa(i))
			require.NoError(t, c.Client.Set(ctx, keys[i], 10, 0).Err())
		}
		c.OpenSlot(slot, 2)
		for _, key := range keys {
			require.NoError(t, add(ctx, c.Client, key, nil))
			require.Equal(t, "11", c.Client.Get(ctx, key).Val())
		}
		missing := harness.KeyIn(slot, "missing")
		require.NoError(t, add(ctx, c.Client, missing, nil))
		require.Equal(t, "1", c.Client.Get(ctx, missing).Val())
	})
}

// While a slot migrates, some of its keys are still at the old node. A
// transaction at the new node must not treat these keys as missing.
func TestKeysOfTransactionAreOnTwoNodes(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		stays := harness.KeyIn(slot, "stays")
		require.NoError(t, c.Client.Set(ctx, stays, "here", 0).Err())
		c.OpenSlot(slot, 0)
		missing := harness.KeyIn(slot, "missing") // the old node does not have this key, so the new node serves it
		runs := 0
		require.NoError(t, c.Client.Watch(slotmesh.Idempotent(ctx), func(tx *redis.Tx) error {
			if runs++; runs == 3 {
				require.NoError(t, c.FinishMigration(ctx, slot))
			}
			value, err := tx.Get(ctx, stays).Result()
			require.NotEqual(t, redis.Nil, err)
			if err != nil {
				return err
			}
			_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Set(ctx, missing, value, 0); return nil })
			return err
		}, missing))
		require.Equal(t, 3, runs)
		require.Equal(t, "here", c.Value(missing))
	})
}

// Many callers increment counters with Watch, while the slots of the counters
// move between masters. No increment may be lost or counted twice.
func TestCountersWhileSlotsMove(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slots := []uint16{c.NewSlot(), c.NewSlot()}
		_, second, third := c.OwnerAndOthers(slots[0])
		first, _, _ := c.OwnerAndOthers(slots[0])
		count(c, slots, 6, func(round int) {
			for _, slot := range slots {
				require.NoError(c.T, c.Migrate(c.Context(), slot, []string{second, third, first}[round%3]))
			}
		})
	})
}

// count increments one counter per slot, in transactions from several goroutines. Meanwhile it calls
// `disturb` once per round. Between rounds, it waits until some transactions have succeeded. The only error allowed is
// redis.TxFailedErr.
func count(c *harness.Cluster, slots []uint16, rounds int, disturb func(round int)) {
	c.T.Helper()
	if c.Faults != nil {
		c.SetLatency(time.Millisecond) // without latency, the busy callers would keep virtual time from advancing
	}
	ctx := c.Context()
	client := c.Connect(harness.RetryForever, func(o *slotmesh.Options) { o.Retry.MaxRedirects = 100 })
	counters := make([]atomic.Int64, len(slots))
	var total atomic.Int64
	going, stop := context.WithCancel(ctx)
	var callers sync.WaitGroup
	for i := range 3 * len(slots) {
		callers.Go(func() {
			at := i % len(slots)
			for going.Err() == nil {
				switch err := add(ctx, client, harness.KeyIn(slots[at], "n"), nil); err {
				case nil:
					counters[at].Add(1)
					total.Add(1)
				case redis.TxFailedErr:
				default:
					c.T.Error(err)
					return
				}
			}
		})
	}
	defer callers.Wait()
	defer stop()
	for round := range rounds {
		before := total.Load()
		disturb(round)
		c.Eventually("transactions succeed", func() bool { return c.T.Failed() || total.Load() > before+5 })
	}
	stop()
	callers.Wait()
	for i, slot := range slots {
		require.Equal(c.T, strconv.FormatInt(counters[i].Load(), 10), c.Value(harness.KeyIn(slot, "n")))
	}
}
