package batch_test

import (
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

// withAndWithoutHook runs a test on a cluster that has the keys a, b, {c}1 and {c}2, each with its name as its value, and a list.
func withAndWithoutHook(t *testing.T, test func(c *largeCall)) {
	for _, name := range []string{"plain", "hook"} {
		runLargeCall(t, name, func(c *largeCall) {
			for _, key := range []string{"a", "b", "{c}1", "{c}2"} {
				require.NoError(c, c.Set(c.Context(), key, key))
			}
			require.NoError(c, c.client.RPush(c.Context(), "list", "element").Err())
			if name == "hook" {
				c.client.AddHook(pipelineHook(func(_ []redis.Cmder, send func() error) error { return send() }))
			}
			test(c)
		})
	}
}

func TestRepeatedKeyIsReadOnce(t *testing.T) {
	keys := []string{"a", "{c}1", "b", "a", "{c}1", "missing", "{c}2", "a", "missing", "{c}2"}
	x := newFake(threeMasters(t), "a", "a", "b", "b", "{c}1", "{c}1", "{c}2", "{c}2")
	values, err := batch.MGet(t.Context(), x, keys)
	require.NoError(t, err)
	for i, key := range keys {
		require.Len(t, x.results[key], 1, key)
		value, found := values.At(i)
		require.Equal(t, key != "missing", found)
		require.Equal(t, strings.TrimSuffix(key, "missing"), value)
	}
}

func TestEachPositionOfARepeatedKeyHasItsValue(t *testing.T) {
	withAndWithoutHook(t, func(c *largeCall) {
		keys := slices.Repeat([]string{"a", "list", "{c}1", "{c}1", "missing", "{c}2", "b"}, 3)
		want := slices.Repeat([]any{"a", nil, "{c}1", "{c}1", nil, "{c}2", "b"}, 3)
		got, err := c.client.MGet(c.Context(), keys...).Result()
		require.NoError(c, err)
		require.Equal(c, want, got)

		for _, limit := range []int{0, 1, 2, 4} {
			values, err := batch.MGet(c.Context(), c.client, keys, batch.WithLimits(batch.Limits{Keys: limit}))
			require.NoError(c, err)
			for i := range keys {
				value, found := values.At(i)
				require.Equal(c, want[i] != nil, found)
				require.True(c, !found || want[i] == value, "position %d has %q", i, value)
			}
		}
	})
}

func TestPlanAndProgressCountRightWithRepeatedKeys(t *testing.T) {
	keys := slices.Repeat([]string{"a", "b", "{c}1", "{c}2"}, 5)
	for _, s := range strategies {
		for _, limit := range []int{0, 3} {
			x, limits := newFake(threeMasters(t)), batch.WithLimits(batch.Limits{Keys: limit})
			var last batch.Progress
			_, err := batch.MGet(t.Context(), x, keys, batch.WithStrategy(s), limits, batch.WithProgress(func(p batch.Progress) { last = p }))
			require.NoError(t, err)
			require.Len(t, slices.Concat(x.runs...), batch.NewPlan(x.slots, keys, limits).Requests(s))
			require.Equal(t, batch.Progress{Done: len(keys), Total: len(keys)}, last)
		}
	}
}

func TestRepeatsShareTheFailureAndTheRetryOfTheirKey(t *testing.T) {
	x := newFake(threeMasters(t), "a", "1", "b", "2")
	x.respond = func(keys []string) response {
		if keys[0] == "a" {
			return response{err: errOOM, outcome: routing.NotExecuted}
		}
		return success
	}
	values, err := batch.MGet(t.Context(), x, []string{"a", "b", "a", "b", "a"})
	var partial *batch.PartialError
	require.ErrorAs(t, err, &partial)
	require.Len(t, partial.Failed, 3)
	for n, f := range partial.Failed {
		require.Equal(t, 2*n, f.Index)
		require.Equal(t, routing.NotExecuted, f.Outcome)
	}

	x.respond = nil
	require.NoError(t, values.Retry(t.Context(), x))
	require.Equal(t, []string{"1", "2", "1", "2", "1"}, valuesOf(5, values.At))
	require.Len(t, x.results["a"], 2, "once for each attempt")
}

// An aliasingCodec returns the memory of its input as bytes, as fast decoders do.
type aliasingCodec struct{ batch.BytesCodec }

func (aliasingCodec) Decode(data string, value *[]byte) error {
	*value = unsafe.Slice(unsafe.StringData(data), len(data))
	return nil
}

func TestEachPositionOfARepeatedKeyHasBytesOfItsOwn(t *testing.T) {
	withAndWithoutHook(t, func(c *largeCall) {
		stored := map[string]string{"a": "a", "large": strings.Repeat("v", 100<<10)}
		require.NoError(c, c.Set(c.Context(), "large", stored["large"]))
		keys := slices.Repeat([]string{"a", "large"}, 3)
		pooling := batch.BytesCodec{Alloc: func(n int) []byte { return make([]byte, n) }}
		for _, codec := range []batch.Codec[[]byte]{batch.BytesCodec{}, pooling, aliasingCodec{}} {
			values, err := batch.MGetAs(c.Context(), c.client, codec, keys)
			require.NoError(c, err)
			for i, key := range keys {
				value, _ := values.At(i)
				require.True(c, stored[key] == string(value), "%T: position %d has changed", codec, i)
				overwrite(value)
			}
		}
	})
}
