package batch_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

// requests returns the requests that were sent, in order.
func (m *fakeExecutor) requests() (all []string) {
	for _, run := range m.runs {
		for _, op := range run {
			if len(op.Tx) == 0 {
				all = append(all, strings.Join(argTexts(op.Cmd), " "))
				continue
			}
			for _, cmd := range op.Tx {
				all = append(all, "multi: "+strings.Join(argTexts(cmd), " "))
			}
		}
	}
	return all
}

func TestDuplicateKeysCountTwiceForExistsOnceForDel(t *testing.T) {
	keys := []string{"a", "b", "a", "{a}", "none"}
	for name, tc := range map[string]struct {
		call func(context.Context, batch.Executor, []string, ...batch.Option) (*batch.Results, error)
		want int64
	}{
		"exists": {batch.Exists, 4}, "touch": {batch.Touch, 4}, "del": {batch.Del, 3}, "unlink": {batch.Unlink, 3},
	} {
		x := newFake(threeMasters(t), "a", "1", "b", "2", "{a}", "3")
		r, err := tc.call(t.Context(), x, keys)
		require.NoError(t, err)
		require.Equal(t, tc.want, r.Count(), name)
		require.Contains(t, x.requests(), name+" a a {a}")
	}
}

// MSetEx uses a transaction to set keys that share a slot.
func TestMSetExSetsEachKeyWithTimeToLive(t *testing.T) {
	x := newFake(threeMasters(t))
	pairs := []batch.Pair{{"a", "1"}, {"{a}", "2"}, {"b", "3"}, {"a", "4"}}
	r, err := batch.MSetEx(t.Context(), x, pairs, 1500*time.Microsecond)
	require.NoError(t, err)
	require.EqualValues(t, 3, r.Count())
	require.ElementsMatch(t, []string{"set {a} 2 px 1", "set a 4 px 1", "set b 3 px 1"}, x.requests())

	x = newFake(threeMasters(t))
	r, err = batch.MSetEx(t.Context(), x, pairs[:2], time.Hour, batch.WithStrategy(batch.Native))
	require.NoError(t, err)
	require.EqualValues(t, 2, r.Count())
	require.Equal(t, batch.Native, r.Strategy())
	require.Equal(t, []string{"multi: set a 1 px 3600000", "multi: set {a} 2 px 3600000"}, x.requests())

	x.respond = func(keys []string) response {
		if keys[0] == "a" {
			return response{err: errOdd, outcome: routing.Done}
		}
		return success
	}
	r, err = batch.MSetEx(t.Context(), x, []batch.Pair{{"a", "5"}, {"{a}", "6"}, {"a", "7"}}, time.Hour)
	require.ErrorIs(t, err, errOdd)
	require.EqualValues(t, 1, r.Count(), "each command of a transaction has its own reply")
	require.NoError(t, r.Err(1))
	require.Equal(t, errOdd, r.Err(0), "a later pair for the same key failed")
	require.Equal(t, errOdd, r.Err(2))

	_, err = batch.MSetEx(t.Context(), x, pairs, time.Microsecond)
	require.ErrorContains(t, err, "1µs")
}

// batch.Do runs the commands of each slot in the given order. If any command is invalid, it sends nothing.
func TestDoRunsAnyCommands(t *testing.T) {
	for _, s := range []batch.Strategy{batch.Auto, batch.Serial, batch.Pipelined, batch.Parallel} {
		x := newFake(threeMasters(t), "b", "text")
		get, incr, bad := redis.NewStringCmd(bg, "get", "none"), redis.NewIntCmd(bg, "incr", "a"), redis.NewIntCmd(bg, "incr", "b")
		cmds := []redis.Cmder{get, incr, bad, redis.NewIntCmd(bg, "incr", "a"), redis.NewStringCmd(bg, "get", "a")}
		r, err := batch.Do(t.Context(), x, cmds, batch.WithStrategy(s))
		require.EqualError(t, err, `do: 1 of 5 commands failed; position 2: ERR value is not an integer or out of range`)
		require.EqualValues(t, 4, r.Count())
		require.Equal(t, redis.Nil, get.Err())
		require.NoError(t, r.Err(0), "a missing key is not a failure")
		require.Equal(t, "b", r.Key(2))
		require.Equal(t, routing.Done, r.Outcome(2))
		require.EqualValues(t, 1, incr.Val())
		require.Equal(t, "2", cmds[4].(*redis.StringCmd).Val())
	}

	x := newFake(threeMasters(t))
	same := make([]redis.Cmder, 20)
	for i := range same {
		same[i] = redis.NewIntCmd(bg, "incr", fmt.Sprint("{a}", i))
	}
	r, err := batch.Do(t.Context(), x, same, batch.WithLimits(batch.Limits{Keys: 5}))
	require.NoError(t, err)
	require.Equal(t, batch.Pipelined, r.Strategy(), "several commands cannot be native")
	require.Len(t, x.runs, 4)

	x = newFake(threeMasters(t))
	good := redis.NewIntCmd(bg, "incr", "a")
	for text, bad := range map[string]redis.Cmder{
		"command 1: ping has no key": redis.NewStatusCmd(bg, "ping"),
		"command 1: CROSSSLOT":       redis.NewIntCmd(bg, "sinterstore", "a", "b"),
		"command 1: unknown command": redis.NewCmd(bg, "nonsense", "a"),
		"command 1 is nil":           nil,
	} {
		r, err := batch.Do(t.Context(), x, []redis.Cmder{good, bad})
		require.ErrorContains(t, err, text)
		require.Nil(t, r)
	}
	_, err = batch.Do(t.Context(), x, nil)
	require.ErrorContains(t, err, "no commands")
	_, err = batch.Do(t.Context(), x, []redis.Cmder{good}, batch.WithStrategy(batch.Native))
	require.ErrorContains(t, err, "TxPipelined")
	require.Empty(t, x.runs)
}

// If the keys are in several slots, Native returns an error that names two of these keys.
func TestNativeRequiresOneSlot(t *testing.T) {
	x := newFake(threeMasters(t), "{a}1", "one")
	values, err := batch.MGet(t.Context(), x, []string{"{a}1", "{a}2"}, batch.WithStrategy(batch.Native), batch.WithLimits(batch.Limits{Keys: 1}))
	require.NoError(t, err)
	require.Equal(t, map[string]string{"{a}1": "one"}, values.Map())
	require.Equal(t, []string{"mget {a}1 {a}2"}, x.requests())

	x.runs = nil
	values, err = batch.MGet(t.Context(), x, []string{"{a}1", "{a}2", "{b}3"}, batch.WithStrategy(batch.Native))
	require.ErrorIs(t, err, routing.ErrCrossSlot)
	require.ErrorContains(t, err, `position 0 is in slot 15495, the one at position 2 in slot 3300`)
	require.Nil(t, values)
	require.Empty(t, x.runs)
}

// The result and the plan tell which strategy Auto has chosen.
func TestAutoChoosesStrategy(t *testing.T) {
	for _, tc := range []struct {
		keys []string
		want batch.Strategy
	}{
		{[]string{"{a}1", "{a}2"}, batch.Native},
		{[]string{"{a}1", "b"}, batch.Parallel},
		{[]string{"{a}1", "foo", "{a}2"}, batch.Pipelined},
	} {
		x := newFake(threeMasters(t))
		values, err := batch.MGet(t.Context(), x, tc.keys)
		require.NoError(t, err)
		require.Equal(t, tc.want, values.Strategy(), tc.keys)
		require.Equal(t, tc.want, batch.NewPlan(x.slots, tc.keys).Pick())
	}
	x := newFake(slotMap(t, span{0, 16383, "10.0.0.1:7000"}))
	values, err := batch.MGet(t.Context(), x, []string{"a", "b"})
	require.NoError(t, err)
	require.Equal(t, batch.Pipelined, values.Strategy())
}

// No pipeline may exceed Limits.Bytes. The only exception is a key that alone exceeds the limit: it gets a pipeline of
// its own.
func TestPipelinesStayWithinByteLimit(t *testing.T) {
	x := newFake(slotMap(t, span{0, 16383, "10.0.0.1:7000"}))
	var pairs []batch.Pair
	for i := range 20 {
		pairs = append(pairs, batch.Pair{Key: fmt.Sprint("key", i%10, i), Value: strings.Repeat("x", 100*(i%5))})
	}
	_, err := batch.MSet(t.Context(), x, pairs, batch.WithLimits(batch.Limits{Bytes: 350}))
	require.NoError(t, err)
	require.Len(t, x.data, 20)
	for _, run := range x.runs {
		size := 0
		for _, op := range run {
			for _, word := range argTexts(op.Cmd)[1:] {
				size += len(word)
			}
		}
		require.True(t, size <= 350 || len(run) == 1, "%d bytes in %d requests", size, len(run))
	}
	require.Greater(t, len(x.runs), 10)
}
