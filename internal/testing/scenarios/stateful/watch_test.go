//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The tests of many callers that watch one key need a busy node, and are in ../failures/watch_contention_test.go.

// add increments a key with a read-modify-write transaction. It returns redis.TxFailedErr if the key changes
// between the read and the write. The last argument is an optional function to run between these two steps.
func add(ctx context.Context, client *slotmesh.Client, key string, between func()) error {
	return client.Watch(ctx, func(tx *redis.Tx) error {
		n, err := tx.Get(ctx, key).Int()
		if err != nil && err != redis.Nil {
			return err
		}
		if between != nil {
			between()
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, key, n+1, 0)
			return nil
		})
		return err
	}, key)
}

// If a watched key changes before EXEC, nothing is written and the error is redis.TxFailedErr.
func TestWatchedKeyChanges(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyIn(c.NewSlot(), "n")
		require.NoError(t, add(ctx, c.Client, key, nil))
		require.Equal(t, "1", c.Value(key))
		err := add(ctx, c.Client, key, func() { require.NoError(t, c.Client.Set(ctx, key, 10, 0).Err()) })
		require.Equal(t, redis.TxFailedErr, err)
		require.Equal(t, "10", c.Value(key))
		require.NoError(t, add(ctx, c.Client, key, nil), "the failed transaction leaves nothing behind")
		require.Equal(t, "11", c.Value(key))
	})
}

// Watch rejects keys of different slots before it sends a command.
func TestKeysOfSeveralSlots(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, client := c.T, c.Context(), c.Client
		never := func(*redis.Tx) error { t.Error("the function was called"); return nil }
		before := client.Stats().Commands

		err := client.Watch(ctx, never, "a", "b")
		harness.RequireOutcome(t, err, slotmesh.ErrCrossSlot, slotmesh.NotExecuted)
		require.ErrorContains(t, err, "argument 1 is in slot 15495, argument 2 in slot 3300")
		require.ErrorContains(t, client.Watch(ctx, never), "at least one key")
		require.ErrorContains(t, client.Watch(ctx, nil, "a"), "needs a function")
		require.Equal(t, before, client.Stats().Commands)

		err = client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "b").Err() }, "a")
		harness.RequireOutcome(t, err, slotmesh.ErrCrossSlot, slotmesh.NotExecuted)
		err = client.Watch(ctx, func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, "b"); return nil })
			return err
		}, "a")
		harness.RequireOutcome(t, err, slotmesh.ErrCrossSlot, slotmesh.NotExecuted)
		require.Empty(t, c.Requests("incr"))
	})
}

// Two concurrent transactions must use separate connections. Otherwise the EXEC of one would end the WATCH of the
// other.
func TestTransactionsDoNotShareConnections(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		outer, inner := harness.KeyIn(slot, "outer"), harness.KeyIn(slot, "inner")
		err := add(ctx, c.Client, outer, func() {
			require.NoError(t, c.Client.Incr(ctx, outer).Err())
			require.NoError(t, add(ctx, c.Client, inner, nil))
		})
		require.Equal(t, redis.TxFailedErr, err)
		require.Equal(t, "1", c.Value(outer))
	})
}

// If the Watch callback fails or panics, the next transaction on the same connection must not inherit the watched keys.
func TestFailedFunctionLeavesNoWatch(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		watched, other := harness.KeyIn(slot, "watched"), harness.KeyIn(slot, "other")
		broken := errors.New("not today")
		ended, cancel := context.WithCancel(ctx)
		for name, fail := range map[string]func(){
			"error": func() {
				require.Equal(t, broken, c.Client.Watch(ctx, func(*redis.Tx) error { return broken }, watched))
			},
			"panic": func() {
				require.PanicsWithValue(t, broken, func() {
					_ = c.Client.Watch(ctx, func(*redis.Tx) error { panic(broken) }, watched)
				})
			},
			"cancelled": func() {
				require.Equal(t, broken, c.Client.Watch(ended, func(*redis.Tx) error { cancel(); return broken }, watched))
			},
		} {
			fail()
			require.NoError(t, add(ctx, c.Client, other, func() { require.NoError(t, c.Client.Incr(ctx, watched).Err()) }), name)
		}
		require.Equal(t, "3", c.Value(other))
	})
}

// After the Watch callback has returned, its redis.Tx sends no more commands, because another caller may already be
// using the connection.
func TestTransactionIsOverWhenFunctionReturns(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyIn(c.NewSlot(), "n")
		var tx *redis.Tx
		require.NoError(t, c.Client.Watch(ctx, func(now *redis.Tx) error { tx = now; return nil }, key))
		require.ErrorContains(t, tx.Incr(ctx, key).Err(), "has returned")
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); return nil })
		require.ErrorContains(t, err, "has returned")
		require.Empty(t, c.Value(key))
	})
}

// Commands without keys run on the master of the watched keys, as with go-redis.
func TestCommandsWithoutKeys(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, slot := c.T, c.Context(), c.NewSlot()
		key := harness.KeyIn(slot, "n")
		require.Equal(t, slot, hashtag.Slot(key))
		owner, _, _ := c.OwnerAndOthers(slot)
		require.NoError(t, c.Client.Watch(ctx, func(tx *redis.Tx) error {
			require.NoError(t, tx.Ping(ctx).Err())
			require.NoError(t, tx.Set(ctx, key, 1, 0).Err())
			require.EqualValues(t, 1, tx.DBSize(ctx).Val())
			require.Equal(t, c.MustDo(owner, "cluster", "myid"), tx.Do(ctx, "cluster", "myid").Val())
			require.ErrorIs(t, tx.Select(ctx, 1).Err(), slotmesh.ErrUnsupported)
			require.NoError(t, tx.Unwatch(ctx).Err())
			cmds, err := tx.Pipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, key); p.Exists(ctx, key); return nil })
			require.Equal(t, "1", cmds[0].(*redis.StringCmd).Val())
			return err
		}, key))
	})
}

// If the Watch callback returns an error and the node fails afterwards, Watch returns the callback's error and does
// not retry.
func TestFunctionFailsAndThenNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		key, runs, failed := harness.KeyIn(c.NewSlot(), "k"), 0, errors.New("not enough money")
		err := c.Client.Watch(c.Context(), func(*redis.Tx) error {
			if runs++; runs == 1 {
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "unwatch"}, Kind: clustertest.Reset})
			}
			return failed
		}, key)
		require.Equal(c.T, failed, err)
		require.Equal(c.T, 1, runs)
	})
}
