//go:build integration

package conformance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

var strategies = []batch.Strategy{batch.Serial, batch.Pipelined, batch.Parallel}

func testBatch(t *testing.T, c Cluster) {
	for _, s := range strategies {
		t.Run("MSet, MGet and Del report each key, "+s.String(), func(t *testing.T) {
			client, _ := connect(t, c)
			ctx := testContext(t)
			keys := keysAcrossSlots(t, 300)
			pairs := make([]batch.Pair, 200)
			for i := range pairs {
				pairs[i] = batch.Pair{Key: keys[i], Value: fmt.Sprint("value ", i)}
			}
			done, err := batch.MSet(ctx, client, pairs, batch.WithStrategy(s))
			require.NoError(t, err)
			require.EqualValues(t, 200, done.Count())
			values, err := batch.MGet(ctx, client, keys, batch.WithStrategy(s))
			require.NoError(t, err)
			require.Equal(t, 300, values.Len())
			i := 0
			for key, v := range values.All() {
				want := batch.Value{}
				if i < len(pairs) {
					want = batch.Value{Data: pairs[i].Value, OK: true}
				}
				require.Equal(t, keys[i], key)
				require.Equal(t, want, v)
				require.NoError(t, values.Err(i))
				require.Equal(t, routing.Done, values.Outcome(i))
				i++
			}
			require.Len(t, values.Map(), 200)
			gone, err := batch.Del(ctx, client, keys, batch.WithStrategy(s))
			require.NoError(t, err)
			require.EqualValues(t, 200, gone.Count())
		})
	}

	t.Run("the plan matches what is sent", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 100)
		plan := batch.NewPlan(client.SlotMap(), keys)
		for _, s := range strategies {
			before := client.Stats()
			_, err := batch.MGet(ctx, client, keys, batch.WithStrategy(s))
			require.NoError(t, err)
			after := client.Stats()
			require.EqualValues(t, plan.Requests(s), after.Commands-before.Commands, s)
			if s != batch.Parallel {
				require.EqualValues(t, plan.Waits(s), after.Exchanges-before.Exchanges, s)
			} else {
				require.EqualValues(t, len(plan.Groups()), after.Exchanges-before.Exchanges)
			}
		}
	})

	t.Run("keys of one slot are sent as one command", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysIn(t, 3001, 50)
		setKeys(t, client, keys...)
		for _, s := range strategies {
			before := client.Stats().Commands
			values, err := batch.MGet(ctx, client, keys, batch.WithStrategy(s))
			require.NoError(t, err)
			require.EqualValues(t, 1, client.Stats().Commands-before)
			require.Len(t, values.Map(), 50)
		}
	})

	t.Run("duplicates, missing keys and wrong types behave as in Redis", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 5)
		together := keysIn(t, 3002, 2)
		setKeys(t, client, keys[0], together[0])
		require.NoError(t, client.RPush(ctx, keys[1], "a list").Err())
		require.NoError(t, client.RPush(ctx, together[1], "a list").Err())
		asked := []string{keys[0], keys[1], keys[2], keys[0], together[0], together[1]}
		for _, s := range strategies {
			v, err := batch.MGet(ctx, client, asked, batch.WithStrategy(s))
			require.NoError(t, err, s)
			require.Equal(t, map[string]string{keys[0]: keys[0], together[0]: together[0]}, v.Map())
			_, ok := v.At(1)
			require.False(t, ok)
			again, ok := v.At(3)
			require.True(t, ok)
			require.Equal(t, keys[0], again)
		}
		require.Equal(t, []any{keys[0], nil, nil, keys[0], together[0], nil}, client.MGet(ctx, asked...).Val())
		for _, s := range strategies {
			pairs := []batch.Pair{{Key: keys[2], Value: "first"}, {Key: keys[3], Value: "x"}, {Key: keys[2], Value: "last"}}
			r, err := batch.MSet(ctx, client, pairs, batch.WithStrategy(s))
			require.NoError(t, err)
			require.EqualValues(t, 2, r.Count())
			require.Equal(t, "last", client.Get(ctx, keys[2]).Val())
			d, err := batch.Del(ctx, client, []string{keys[2], keys[3], keys[2]}, batch.WithStrategy(s))
			require.NoError(t, err)
			require.EqualValues(t, 2, d.Count())
		}
	})

	t.Run("client.MGet, MSet and Del work across slots", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 4)
		require.Equal(t, "OK", client.MSet(ctx, keys[0], 1, keys[1], 2.5, keys[2], []byte("three")).Val())
		require.Equal(t, []any{"1", "2.5", "three", nil}, client.MGet(ctx, keys...).Val())
		require.Equal(t, []any{"1", nil}, client.Do(ctx, "MGET", keys[0], []byte(keys[3])).Val())
		require.Equal(t, "OK", client.Do(ctx, "mset", keys[0], "a", keys[1], "b").Val())
		require.EqualValues(t, 3, client.Del(ctx, keys...).Val())
	})

	t.Run("Exists, Touch, Unlink and MSetEx work across slots", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := append(keysAcrossSlots(t, 20), keysIn(t, 3005, 3)...)
		pairs := make([]batch.Pair, len(keys))
		for i, key := range keys {
			pairs[i] = batch.Pair{Key: key, Value: key}
		}
		for _, some := range [][]batch.Pair{pairs, pairs[20:]} { // many slots, then a single slot
			done, err := batch.MSetEx(ctx, client, some, time.Hour)
			require.NoError(t, err)
			require.EqualValues(t, len(some), done.Count())
			for _, p := range some {
				require.Equal(t, p.Value, client.Get(ctx, p.Key).Val())
				require.InDelta(t, time.Hour, client.PTTL(ctx, p.Key).Val(), float64(time.Minute))
			}
		}
		asked := append(append([]string{"nowhere" + t.Name()}, keys...), keys[0])
		for name, call := range map[string]func(context.Context, batch.Executor, []string, ...batch.Option) (*batch.Results, error){
			"exists": batch.Exists, "touch": batch.Touch,
		} {
			n, err := call(ctx, client, asked)
			require.NoError(t, err, name)
			require.EqualValues(t, len(keys)+1, n.Count(), name)
		}
		require.EqualValues(t, len(keys)+1, client.Exists(ctx, asked...).Val())
		require.EqualValues(t, len(keys)+1, client.Touch(ctx, asked...).Val())
		gone, err := batch.Unlink(ctx, client, asked[:11])
		require.NoError(t, err)
		require.EqualValues(t, 10, gone.Count())
		require.EqualValues(t, len(keys)-10, client.Unlink(ctx, asked...).Val())
	})

	t.Run("Do runs any commands", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		for _, s := range append(strategies, batch.Auto) {
			var cmds []redis.Cmder
			for _, key := range keysAcrossSlots(t, 30) {
				key += s.String()
				cmds = append(cmds, redis.NewIntCmd(ctx, "incr", key), redis.NewBoolCmd(ctx, "expire", key, 100), redis.NewIntCmd(ctx, "incr", key))
			}
			done, err := batch.Do(ctx, client, cmds, batch.WithStrategy(s), batch.WithLimits(batch.Limits{Keys: 7}))
			require.NoError(t, err)
			require.EqualValues(t, 90, done.Count())
			for i := 0; i < len(cmds); i += 3 {
				require.EqualValues(t, 1, cmds[i].(*redis.IntCmd).Val())
				require.True(t, cmds[i+1].(*redis.BoolCmd).Val())
				require.EqualValues(t, 2, cmds[i+2].(*redis.IntCmd).Val())
			}
		}
	})

	t.Run("limits divide a call into pipelines", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 100)
		setKeys(t, client, keys...)
		for _, l := range []batch.Limits{{Keys: 10}, {Nodes: 1}, {Keys: 1, Nodes: 2}, {Bytes: 100}} {
			before := client.Stats().Exchanges
			values, err := batch.MGet(ctx, client, keys, batch.WithLimits(l))
			require.NoError(t, err)
			require.Len(t, values.Map(), 100)
			sent := int(client.Stats().Exchanges - before)
			plan := batch.NewPlan(client.SlotMap(), keys, batch.WithLimits(l))
			require.GreaterOrEqual(t, sent, plan.Waits(batch.Auto))
			if l.Keys > 0 {
				require.GreaterOrEqual(t, sent, 100/l.Keys)
			}
		}
	})

	t.Run("streams return all keys", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 2000)
		pairs := func(yield func(batch.Pair) bool) {
			for _, key := range keys {
				if !yield(batch.Pair{Key: key, Value: "of " + key}) {
					return
				}
			}
		}
		for _, err := range batch.MSetSeq(ctx, client, pairs, batch.WithWindow(300)) {
			require.NoError(t, err)
		}
		i := 0
		for key, v := range batch.MGetSeq(ctx, client, slices.Values(keys), batch.WithWindow(300)) {
			require.Equal(t, keys[i], key)
			require.Equal(t, batch.Value{Data: "of " + key, OK: true}, v)
			i++
		}
		require.Len(t, keys, i)
		gone, err := batch.Unlink(ctx, client, keys)
		require.NoError(t, err)
		require.EqualValues(t, len(keys), gone.Count())
	})

	t.Run("multi-key commands run in order within a pipeline", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 3)
		var before, after *redis.SliceCmd
		var incr *redis.IntCmd
		var gone *redis.Cmd
		cmds, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.MSet(ctx, keys[0], "1", keys[1], "2", keys[2], "3")
			before = p.MGet(ctx, keys...)
			incr = p.Incr(ctx, keys[1])
			after = p.MGet(ctx, keys...)
			gone = p.Do(ctx, "del", keys[0], keys[1], keys[2])
			return nil
		})
		require.NoError(t, err)
		require.Len(t, cmds, 5)
		require.Equal(t, []any{"1", "2", "3"}, before.Val())
		require.EqualValues(t, 3, incr.Val())
		require.Equal(t, []any{"1", "3", "3"}, after.Val())
		require.EqualValues(t, 3, gone.Val())
	})

	t.Run("keys of a transaction must share a slot", func(t *testing.T) {
		client, _ := connect(t, c)
		ctx := testContext(t)
		keys := keysAcrossSlots(t, 3)
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.MGet(ctx, keys...)
			return nil
		})
		require.ErrorIs(t, err, slotmesh.ErrCrossSlot)
	})
}
