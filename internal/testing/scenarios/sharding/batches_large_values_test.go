//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// An msetForm is a way to set many keys.
type msetForm struct {
	ttl time.Duration
	set func(context.Context, *slotmesh.Client, []batch.Pair) error
}

var msetForms = map[string]msetForm{
	"MSet": {0, func(ctx context.Context, c *slotmesh.Client, pairs []batch.Pair) error {
		return c.MSet(ctx, argsOfPairs(pairs)...).Err()
	}},
	"MSetEX": {time.Hour, func(ctx context.Context, c *slotmesh.Client, pairs []batch.Pair) error {
		return c.MSetEX(ctx, redis.MSetEXArgs{Expiration: &redis.ExpirationOption{Mode: redis.EX, Value: 3600}}, argsOfPairs(pairs)...).Err()
	}},
	"batch.MSet": {0, func(ctx context.Context, c *slotmesh.Client, pairs []batch.Pair) error {
		_, err := batch.MSet(ctx, c, pairs)
		return err
	}},
	"batch.MSetEx": {time.Hour, func(ctx context.Context, c *slotmesh.Client, pairs []batch.Pair) error {
		_, err := batch.MSetEx(ctx, c, pairs, time.Hour)
		return err
	}},
}

func argsOfPairs(pairs []batch.Pair) []any {
	args := make([]any, 0, 2*len(pairs))
	for _, p := range pairs {
		args = append(args, p.Key, p.Value)
	}
	return args
}

// Large values are sent from the caller's memory, so the request's buffer lacks them.
func TestLargeValuesOfAnMSetArriveAndInvalidateTheCache(t *testing.T) {
	for _, withTLS := range []bool{false, true} {
		harness.Sockets(t, func(c *harness.Cluster) {
			ctx := c.Context()
			client := c.Connect(c.StartProxies(withTLS).Use, func(o *slotmesh.Options) { o.Cache = new(slotmesh.CacheOptions) })
			for name, form := range msetForms {
				var pairs []batch.Pair
				slots := []uint16{c.NewSlot(), c.NewSlot(), harness.SlotOn(2)}
				for i, size := range []int{100_000, 0, 32 << 10, 5, 32<<10 - 1, 200_000, 70} {
					key := harness.KeyIn(slots[i%3], fmt.Sprint(name, i))
					pairs = append(pairs, batch.Pair{Key: key, Value: strings.Repeat(key, size)[:size]})
					require.ErrorIs(c.T, client.Get(ctx, key).Err(), redis.Nil)
				}
				_, to, _ := c.OwnerAndOthers(slots[0])
				c.MoveSlot(slots[0], to)
				require.NoError(c.T, form.set(ctx, client, pairs), name)
				for _, p := range pairs {
					got, err := client.Get(ctx, p.Key).Result()
					require.NoError(c.T, err, p.Key)
					require.True(c.T, got == p.Value, p.Key)
					require.InDelta(c.T, form.ttl, client.TTL(ctx, p.Key).Val(), float64(time.Minute), p.Key)
				}
			}
		})
	}
}

// The test needs real servers, because embedded nodes would allocate memory in the same process.
func TestSized_MSetAllocatesLessThanATenthOfItsValues(t *testing.T) {
	if integration.Race() {
		t.Log("the race detector drops buffers at random, so only values that are never copied are tested")
	}
	harness.Real(t, func(c *harness.Cluster) {
		defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools of buffers
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // and each CPU has a pool of its own
		client := c.Connect(c.Direct)
		for _, shape := range []struct{ keys, size int }{{20, 100_000}, {100, 4 << 10}, {5_000, 4 << 10}} {
			if integration.Race() && shape.size < 100_000 {
				continue
			}
			pairs, value := make([]batch.Pair, shape.keys), strings.Repeat("v", shape.size)
			for i := range pairs {
				pairs[i] = batch.Pair{Key: fmt.Sprint("large:", i), Value: value}
			}
			for name, form := range msetForms {
				least := leastAllocated(func() { require.NoError(c.T, form.set(c.Context(), client, pairs)) })
				require.Less(c.T, least, shape.keys*shape.size/10, "%s of %+v", name, shape)
			}
		}
	})
}

func TestMSetBesideAnotherCommandDoesNotGrowItsBuffer(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		const keys, size = 60, 20_000
		client, ctx, pairs := c.Connect(c.Direct), c.Context(), map[string]string{}
		for i := range keys {
			pairs[fmt.Sprint("large:", i)] = strings.Repeat("v", size)
		}
		least := leastAllocated(func() {
			_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error { p.MSet(ctx, pairs); p.Del(ctx, "large:0"); return nil })
			require.NoError(c.T, err)
		})
		require.Less(c.T, least, 2*keys*size) // also if no buffer is reused
	})
}

// leastAllocated returns the bytes of the cheapest of several calls, because the first ones open connections and make buffers.
func leastAllocated(call func()) int {
	least := math.MaxInt
	for range 4 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		call()
		runtime.ReadMemStats(&after)
		least = min(least, int(after.TotalAlloc-before.TotalAlloc))
	}
	return least
}

func TestSized_ByteSlicesAllocateNoCopies(t *testing.T) {
	integration.SkipWithRace(t, "the race detector drops buffers at random")
	harness.Real(t, func(c *harness.Cluster) {
		defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools of buffers
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // and each CPU has a pool of its own
		client, ctx := c.Connect(c.Direct), c.Context()
		for _, shape := range []struct {
			format     string
			keys, size int
		}{{"chunk:%d", 200, 16_000}, {"chunk:%d", 5, 1_000_000}, {"{one slot}%d", 200, 16_000}} {
			memory := make([]byte, shape.size)
			var keys []string
			var items []batch.Item[[]byte]
			for i := range shape.keys {
				keys = append(keys, fmt.Sprintf(shape.format, i))
				items = append(items, batch.Item[[]byte]{Key: keys[i], Value: memory, TTL: time.Hour})
			}
			check := func(name string, limit float64, call func() error) {
				least := math.MaxInt
				for range 3 { // how the bytes arrive decides which buffers an array needs
					least = min(least, leastAllocated(func() { require.NoError(c.T, call()) }))
				}
				perByte := float64(least) / float64(shape.keys*shape.size)
				c.T.Logf("%s of %+v: %.3f", name, shape, perByte)
				require.Less(c.T, perByte, limit, "%s of %+v", name, shape)
			}
			read := func(codec batch.BytesCodec) func() error {
				return func() error { _, err := batch.MGetAs(ctx, client, codec, keys); return err }
			}
			check("MSetAs", 0.1, func() error { _, err := batch.MSetAs(ctx, client, batch.BytesCodec{}, items); return err })
			check("MGetAs", 1.1, read(batch.BytesCodec{}))
			check("MGetAs with Alloc", 0.1, read(batch.BytesCodec{Alloc: func(int) []byte { return memory }}))
			check("GetToBuffer", 0.1, func() (err error) {
				for _, key := range keys {
					err = errors.Join(err, client.GetToBuffer(ctx, key, memory).Err())
				}
				return err
			})
		}
	})
}
