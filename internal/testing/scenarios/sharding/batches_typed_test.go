//go:build integration

package sharding_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

type article struct {
	Name  string `redis:"name"`
	Price int    `redis:"price,omitempty"`
	Note  string `redis:"-" json:"-"`
}

var articles batch.JSONCodec[article]

func TestTypedValuesKeepTheirOrderAndFailOneByOne(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		_, err := batch.MSetAs(ctx, c.Client, articles, []batch.Item[article]{
			{Key: "a", Value: article{Name: "old"}, TTL: time.Hour}, {Key: "b", Value: article{Name: "b", Price: 2}}, {Key: "a", Value: article{Name: "a"}},
		})
		require.NoError(c.T, err)
		require.NoError(c.T, c.Client.MSet(ctx, "bad", `{"Name":"half","Price":"x"}`, "worse", `{"Price":"y"}`).Err())
		for _, strategy := range []batch.Strategy{batch.Serial, batch.Pipelined, batch.Parallel} {
			var last batch.Progress
			values, err := batch.MGetAs(ctx, c.Client, articles, []string{"b", "bad", "none", "a", "b", "worse"},
				batch.WithStrategy(strategy), batch.WithLimits(batch.Limits{Keys: 1}), batch.WithProgress(func(p batch.Progress) { last = p }))
			require.ErrorContains(c.T, err, `mget: 2 of 6 keys failed; position 1: decode value: json: `)
			require.Len(c.T, err.(*batch.PartialError).Causes(), 1)
			require.Equal(c.T, batch.Progress{Done: 6, Failed: 2, Total: 6}, last)
			require.Equal(c.T, strategy, values.Strategy())
			require.Equal(c.T, map[string]article{"a": {Name: "a"}, "b": {Name: "b", Price: 2}}, values.Map())
			for i, want := range []string{"b", "", "", "a", "b", ""} {
				value, ok := values.At(i)
				require.Equal(c.T, []any{want, want != ""}, []any{value.Name, ok})
			}
			require.ErrorContains(c.T, values.Err(5), "decode value")
			require.Equal(c.T, slotmesh.Done, values.Outcome(5))
			require.NoError(c.T, values.Err(2))
		}
	})
}

func TestRetryDecodesWhatItReads(t *testing.T) {
	harness.Config{Client: harness.NoRetries}.Embedded(t, func(c *harness.Cluster) {
		ctx, keys := c.Context(), []string{harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(1, "bad")}
		require.NoError(c.T, c.Client.MSet(ctx, keys[0], "1", keys[1], "2", keys[2], "x").Err())
		c.AnswerErrors(clustertest.Selector{Command: "mget"}, harness.Loading)
		values, err := batch.MGetAs(ctx, c.Client, batch.JSONCodec[int]{}, keys)
		require.ErrorContains(c.T, err, "2 of 3 keys failed")
		for range 2 {
			require.ErrorContains(c.T, values.Retry(ctx, c.Client), "1 of 3 keys failed; position 2: decode value")
			require.Equal(c.T, map[string]int{keys[0]: 1, keys[1]: 2}, values.Map())
		}
	})
}

func TestTypedReadsUseTheClientSideCacheAndShareNoMemory(t *testing.T) {
	harness.Config{Client: func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} }}.Embedded(t, func(c *harness.Cluster) {
		_, err := batch.MSetAs(c.Context(), c.Client, batch.BytesCodec{}, []batch.Item[[]byte]{{Key: "a", Value: []byte{0, 255}}, {Key: "b"}})
		require.NoError(c.T, err)
		for range 3 {
			values, err := batch.MGetAs(c.Context(), c.Client, batch.BytesCodec{}, []string{"a", "b"})
			require.NoError(c.T, err)
			require.Equal(c.T, map[string][]byte{"a": {0, 255}, "b": {}}, values.Map())
			values.Map()["a"][0]++
		}
		require.EqualValues(c.T, 4, c.Client.Stats().Cache.Hits)
	})
}

func TestEachKeyHasItsOwnTimeToLive(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, prefix := range []string{"", "{one slot}"} {
			items := []batch.Item[string]{{Key: prefix + "a", TTL: time.Second}, {Key: prefix + "b"}, {Key: prefix + "c", TTL: time.Hour}}
			require.NoError(c.T, c.Client.Set(ctx, items[1].Key, "", time.Minute).Err())
			done, err := batch.MSetAs(ctx, c.Client, batch.StringCodec{}, items)
			require.NoError(c.T, err)
			require.EqualValues(c.T, 3, done.Count())
			for i, want := range []time.Duration{time.Second, -1, time.Hour} {
				require.Equal(c.T, want, c.Client.PTTL(ctx, items[i].Key).Val())
			}
		}
	})
}

func TestJitterOnlyShortensTimesToLive(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, pairs := c.Context(), make([]batch.Pair, 200)
		for i := range pairs {
			pairs[i].Key = fmt.Sprint(i)
		}
		_, err := batch.MSetEx(ctx, c.Client, pairs, time.Millisecond, batch.WithJitter(1))
		require.NoError(c.T, err, "no time becomes 0, which Redis refuses")
		_, err = batch.MSetEx(ctx, c.Client, pairs, time.Hour, batch.WithJitter(0.5))
		require.NoError(c.T, err)
		var minutes []float64
		for _, pair := range pairs {
			minutes = append(minutes, c.Client.PTTL(ctx, pair.Key).Val().Minutes())
		}
		require.InDelta(c.T, 32.5, slices.Min(minutes), 2.5)
		require.InDelta(c.T, 57.5, slices.Max(minutes), 2.5)
	})
}

func TestHashesAreReadIntoStructs(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.HSet(ctx, "a", "name", "a", "price", 1, "-", "no field").Err())
		require.NoError(c.T, c.Client.HSet(ctx, "{a}b", "name", "b").Err())
		require.NoError(c.T, c.Client.HSet(ctx, "bad", "price", "x").Err())
		require.NoError(c.T, c.Client.Set(ctx, "string", "x", 0).Err())
		values, err := batch.HMGetAs[article](ctx, c.Client, []string{"a", "{a}b", "none", "bad", "string"})
		require.ErrorContains(c.T, err, "hmget: 2 of 5 keys failed")
		require.Equal(c.T, map[string]article{"a": {Name: "a", Price: 1}, "{a}b": {Name: "b"}}, values.Map())
		require.ErrorContains(c.T, values.Err(3), "decode value")
		require.ErrorContains(c.T, values.Err(4), "WRONGTYPE")
		values, err = batch.HMGetAs[article](ctx, c.Client, []string{"a", "{a}b"})
		require.NoError(c.T, err)
		require.Len(c.T, values.Map(), 2)
	})
}

func TestTypedCallsRejectBadArgumentsBeforeSending(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, x, keys := c.Context(), c.Client, []string{"a"}
		numbers := batch.JSONCodec[float64]{}
		errOf := func(result any, err error) error {
			require.Nil(c.T, result)
			return err
		}
		for want, err := range map[string]error{
			"mget: nil codec":                 errOf(batch.MGetAs[int](ctx, x, nil, keys)),
			"mset: nil codec":                 errOf(batch.MSetAs(ctx, x, nil, []batch.Item[int]{{}})),
			"mget: no keys":                   errOf(batch.MGetAs(ctx, x, numbers, nil)),
			"encode item 1":                   errOf(batch.MSetAs(ctx, x, numbers, []batch.Item[float64]{{Key: "a"}, {Key: "{a}b", Value: math.NaN()}})),
			"bad time to live 60ns of item 0": errOf(batch.MSetAs(ctx, x, numbers, []batch.Item[float64]{{Key: "a", TTL: 60}})),
			"bad jitter 10":                   errOf(batch.MSetEx(ctx, x, []batch.Pair{{}}, time.Hour, batch.WithJitter(10))),
			"want a struct":                   errOf(batch.HMGetAs[*article](ctx, x, keys)),
			"one field with a tag":            errOf(batch.HMGetAs[struct{ Name string }](ctx, x, keys)),
			"native strategy":                 errOf(batch.HMGetAs[article](ctx, x, keys, batch.WithStrategy(batch.Native))),
		} {
			require.ErrorContains(c.T, err, want)
		}
		require.Zero(c.T, x.Stats().Commands)
	})
}
