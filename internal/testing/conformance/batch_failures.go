//go:build integration

package conformance

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// testBatchFailures runs batches while a slot is being moved, and while a node does not answer. It also runs batches
// with unusual or invalid arguments.
func testBatchFailures(t *testing.T, c Cluster) {
	t.Run("a half migrated slot causes no error and no wait", func(t *testing.T) {
		const slot = 3003
		client, rec := connect(t, c)
		ctx := testContext(t)
		keys := append(keysIn(t, slot, 6), keysAcrossSlots(t, 10)...)
		setKeys(t, client, keys...)
		openMigration(t, c, slot)
		_, err := c.MoveKeys(ctx, slot, 3)
		require.NoError(t, err)
		asked := append(keys, keysIn(t, slot, 7)[6])
		for _, s := range strategies {
			values, err := batch.MGet(ctx, client, asked, batch.WithStrategy(s))
			require.NoError(t, err, s)
			require.Len(t, values.Map(), len(keys))
		}
		require.Equal(t, len(asked), len(client.MGet(ctx, asked...).Val()))
		pairs := make([]batch.Pair, len(keys))
		for i, key := range keys {
			pairs[i] = batch.Pair{Key: key, Value: "new"}
		}
		_, err = batch.MSet(ctx, client, pairs)
		require.NoError(t, err)
		for _, v := range client.MGet(ctx, keys...).Val() {
			require.Equal(t, "new", v)
		}
		gone, err := batch.Del(ctx, client, asked)
		require.NoError(t, err)
		require.EqualValues(t, len(keys), gone.Count())
		require.Empty(t, rec.retries)
		require.Positive(t, client.Stats().Splits)
	})

	t.Run("failed keys are reported, and all others have values", func(t *testing.T) {
		const slot = 3004
		client, _ := connect(t, c)
		good, bad := keysAcrossSlots(t, 20), keysIn(t, slot, 2)
		setKeys(t, client, append(good, bad...)...)
		addr, err := c.Owner(testContext(t), slot)
		require.NoError(t, err)
		require.NoError(t, c.Pause(addr))
		defer func() { require.NoError(t, c.Resume(addr)) }()
		ctx, cancel := context.WithTimeout(testContext(t), 3*time.Second)
		defer cancel()
		asked := append(bad, good...)
		values, err := batch.MGet(ctx, client, asked)
		var partial *batch.PartialError
		require.ErrorAs(t, err, &partial)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, len(asked), partial.Total)
		require.False(t, slotmesh.SafeToRetry(err))
		failed := 0
		for i, key := range asked {
			_, present := values.At(i)
			hung := client.SlotMap().Master(hashtag.Slot(key)) == addr
			require.NotEqual(t, hung, present, key)
			require.Equal(t, hung, values.Err(i) != nil)
			if hung {
				require.NotEqual(t, routing.Done, values.Outcome(i), "unknown, or not executed if there was no connection yet")
				failed++
			}
		}
		require.Len(t, partial.Failed, failed)
		require.Less(t, failed, len(asked))

		got, err := client.MGet(ctx, asked...).Result()
		require.ErrorAs(t, err, &partial)
		require.Len(t, got, len(asked))
	})

	t.Run("unusual keys and large values", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		large := strings.Repeat("0123456789", 1<<20)
		pairs := []batch.Pair{
			{Key: t.Name() + "\x00\r\n\xff", Value: "\x00\r\n\xff"},
			{Key: t.Name() + "{}", Value: ""},
			{Key: t.Name() + "large", Value: large},
		}
		_, err := batch.MSet(ctx, client, pairs)
		require.NoError(t, err)
		keys := []string{pairs[0].Key, pairs[1].Key, pairs[2].Key, ""}
		values, err := batch.MGet(ctx, client, keys)
		require.NoError(t, err)
		for i, p := range pairs {
			got, ok := values.At(i)
			require.True(t, ok)
			require.True(t, got == p.Value, "value %d", i)
		}
		_, err = batch.Del(ctx, client, keys)
		require.NoError(t, err)
	})

	t.Run("nothing is sent for invalid arguments", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		before := client.Stats().Commands
		_, err := batch.MGet(ctx, client, nil)
		require.ErrorIs(t, err, batch.ErrNoKeys)
		_, err = batch.MSet(ctx, client, nil)
		require.ErrorIs(t, err, batch.ErrNoKeys)
		_, err = batch.Del(ctx, client, []string{})
		require.ErrorIs(t, err, batch.ErrNoKeys)
		_, err = batch.MGet(ctx, nil, []string{"a"})
		require.ErrorContains(t, err, "executor")
		_, err = batch.MGet(ctx, client, []string{"a"}, batch.WithStrategy(99))
		require.ErrorContains(t, err, "strategy")
		//lint:ignore SA1012 a nil context is what is tested
		_, err = batch.MGet(nil, client, []string{"a"})
		require.ErrorContains(t, err, "nil context")
		require.Equal(t, before, client.Stats().Commands)

		ended, cancel := context.WithCancel(ctx)
		cancel()
		values, err := batch.MGet(ended, client, keysAcrossSlots(t, 3))
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, routing.NotExecuted, values.Outcome(2))
		require.True(t, slotmesh.SafeToRetry(err))
		var partial *batch.PartialError
		require.True(t, errors.As(err, &partial))
		require.Len(t, partial.Failed, 3)
	})
}
