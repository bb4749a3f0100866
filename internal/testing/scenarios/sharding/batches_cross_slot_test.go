//go:build integration

package sharding_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestCommandsThatNeedOneSlotAreNotSent(t *testing.T) {
	harness.Config{Tap: true}.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		const near, far = 800, 9800
		a, b := harness.KeyIn(near, "cross-a"), harness.KeyIn(far, "cross-b")
		commands := map[string][]any{}
		for _, words := range []string{
			"msetnx A 1 B 2", "rename A B", "renamenx A B", "copy A B", "sinter A B", "sinterstore A A B", "sunionstore A B",
			"sdiffstore A A B", "sdiff A B", "sintercard 2 A B", "smove A B m", "lmove A B left right", "rpoplpush A B",
			"blmove A B left right 1", "brpoplpush A B 1", "blpop A B 1", "bzpopmin A B 1", "lmpop 2 A B left", "blmpop 1 2 A B left",
			"zunionstore A 1 B", "zinterstore A 2 A B", "zunion 2 A B", "zdiff 2 A B", "zrangestore A B 0 -1", "zmpop 2 A B min",
			"bitop and A B", "pfmerge A B", "pfcount A B", "geosearchstore A B frommember m byradius 1 m", "sort A store B",
			"lcs A B", "eval x 2 A B", "evalsha x 2 A B", "eval_ro x 2 A B",
			"fcall f 2 A B", "msetex 2 A 1 B 2 nx", "msetex 2 A 1 B 2 ex 9 xx",
		} {
			var args []any
			for word := range strings.FieldsSeq(words) {
				args = append(args, strings.NewReplacer("A", a, "B", b).Replace(word))
			}
			commands[words] = args
		}
		before := c.Client.Stats()
		check := func(what string, err error) {
			require.ErrorIs(c.T, err, slotmesh.ErrCrossSlot, what)
			for _, part := range []string{fmt.Sprint(near), fmt.Sprint(far)} {
				require.ErrorContains(c.T, err, part, what)
			}
			require.NotContains(c.T, err.Error(), a, "a key can be a secret")
			require.False(c.T, slotmesh.SafeToRetry(err))
			var failed *slotmesh.Error
			require.ErrorAs(c.T, err, &failed)
			require.Equal(c.T, routing.NotExecuted, failed.Outcome)
		}
		for words, args := range commands {
			check(words, c.Client.Do(ctx, args...).Err())
			var cmd *redis.Cmd
			_, err := c.Client.Pipelined(ctx, func(p redis.Pipeliner) error { cmd = p.Do(ctx, args...); return nil })
			check(words+" in a pipeline", err)
			check(words+" in a pipeline", cmd.Err())
		}
		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, a, 1, 0)
			p.Set(ctx, b, 1, 0)
			return nil
		})
		check("a transaction", err)
		_, err = c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.MSet(ctx, a, 1, b, 1); return nil })
		check("MSET in a transaction", err)
		require.Equal(c.T, before.Commands, c.Client.Stats().Commands)
		require.Empty(c.T, c.Network.Written("cross-"))
	})
}

func TestMSetAcrossSlotsIsNotAtomicAndSaysSo(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client := c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = 1 })
		c.Network.Refuse(c.Masters()[1], 1000)
		defer c.Network.Refuse(c.Masters()[1], 0)
		keys := []string{harness.KeyOn(0, "half"), harness.KeyOn(1, "half"), harness.KeyOn(2, "half")}
		err := client.MSet(ctx, keys[0], "v", keys[1], "v", keys[2], "v").Err()
		var partial *batch.PartialError
		require.ErrorAs(c.T, err, &partial)
		require.Len(c.T, partial.Failed, 1)
		require.Equal(c.T, keys[1], partial.Failed[0].Key)
		require.ErrorContains(c.T, err, "1 of 3 keys failed")
		require.False(c.T, slotmesh.SafeToRetry(err), "the others are set")
		require.Equal(c.T, []string{"v", "", "v"}, []string{c.Value(keys[0]), c.Value(keys[1]), c.Value(keys[2])})
	})
}

func TestDuplicateKeysKeepTheirMeaning(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		a, b, none, far := harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(0, "none"), harness.KeyOn(1, "far")
		set := func() { require.NoError(c.T, c.Client.MSet(ctx, a, "a", b, "b", far, "far").Err()) }
		set()
		require.EqualValues(c.T, 4, c.Client.Exists(ctx, a, b, a, none, a).Val())
		require.EqualValues(c.T, 3, c.Client.Touch(ctx, a, b, a, none).Val())
		require.Equal(c.T, []any{"a", "far", "a", nil, "far"}, c.Client.MGet(ctx, a, far, a, none, far).Val())
		require.EqualValues(c.T, 2, c.Client.Unlink(ctx, a, b, a).Val())
		set()
		require.EqualValues(c.T, 2, c.Client.Del(ctx, a, b, a).Val())
		set()
		require.EqualValues(c.T, 3, c.Client.Del(ctx, a, far, b, a, far, none).Val())
	})
}
