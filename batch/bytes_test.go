package batch_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func chunkOf(key string, size int) []byte {
	return bytes.Repeat([]byte(key+"\r\n-"), size/len(key)+1)[:size]
}

// chunks returns values that are sent and read in all the different ways. `format` gets a number from 0 to 2, and a unique one.
func chunks(format string) (items []batch.Item[[]byte], keys []string) {
	for i, size := range []int{16_000, 0, 1, 300, 1020, 16_000, 40_000, 300_000, 16_000} {
		key := fmt.Sprintf(format, i%3, i)
		items, keys = append(items, batch.Item[[]byte]{Key: key, Value: chunkOf(key, size)}), append(keys, key)
	}
	return items, keys
}

var chunkKeys = []string{"scattered %d %d", "{some in a slot %d}%d", "{one slot}%d %d"}

func overwrite(memory []byte) { copy(memory, bytes.Repeat([]byte("#"), len(memory))) }

func (c *largeCall) requireChunks(items []batch.Item[[]byte]) {
	for _, item := range items {
		stored, err := c.client.Get(c.Context(), item.Key).Bytes()
		require.NoError(c, err)
		require.True(c, bytes.Equal(chunkOf(item.Key, len(item.Value)), stored), item.Key)
	}
}

// Whatever its source, a value may be changed. That shows in no other value, and later reads do not change it.
func TestByteSlicesThatWereReadBelongToTheCaller(t *testing.T) {
	for source, connect := range map[string]func(c *largeCall, keys []string) *slotmesh.Client{
		"node": func(c *largeCall, _ []string) *slotmesh.Client { return c.client },
		"redirection": func(c *largeCall, keys []string) *slotmesh.Client {
			slot := hashtag.Slot(keys[0])
			others := slices.DeleteFunc(c.Masters(), func(addr string) bool { return addr == c.client.SlotMap().Master(slot) })
			require.NoError(c, c.Migrate(c.Context(), slot, others[0]))
			return c.client
		},
		"cache": func(c *largeCall, _ []string) *slotmesh.Client {
			return c.Client(c, func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{ShareValues: true} })
		},
		"hook": func(c *largeCall, _ []string) *slotmesh.Client {
			c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				err := send()
				seen := fmt.Sprint(cmds)
				c.Cleanup(func() { require.True(c, seen == fmt.Sprint(cmds), "the hook's commands have changed") })
				return err
			}))
			return c.client
		},
	} {
		for _, format := range chunkKeys {
			for name, codec := range map[string]batch.Codec[[]byte]{
				"new memory": batch.BytesCodec{},
				"Alloc":      &batch.BytesCodec{Alloc: func(n int) []byte { return make([]byte, n) }},
			} {
				runLargeCall(t, source+"/"+format+"/"+name, func(c *largeCall) {
					items, keys := chunks(format)
					_, err := batch.MSetAs(c.Context(), c.Client(c), codec, items)
					require.NoError(c, err)
					client := connect(c, keys)
					items, keys = append(items, items[0]), append(keys, keys[0], fmt.Sprintf(format, 0, -1))
					var all []*batch.TypedValues[[]byte]
					for range 3 {
						values, err := batch.MGetAs(c.Context(), client, codec, keys)
						require.NoError(c, err)
						slices.Reverse(keys) // so that a buffer gets another value
						_, err = batch.MGetAs(c.Context(), client, codec, keys)
						require.NoError(c, err)
						slices.Reverse(keys)
						first, _ := values.At(0)
						require.True(c, bytes.Equal(items[0].Value, first))
						overwrite(first[:cap(first)])
						all = append(all, values)
					}
					for _, values := range all {
						for i := 1; i < len(keys); i++ {
							value, found := values.At(i)
							require.Equal(c, i < len(items), found)
							require.True(c, !found || bytes.Equal(items[i].Value, value), keys[i])
						}
					}
				})
			}
		}
	}
}

func TestAllocServesOnlyValuesThatHaveArrived(t *testing.T) {
	runLargeCall(t, "slow node", func(c *largeCall) {
		const size = 100_000
		keys := c.keys[:12]
		for _, key := range keys {
			require.NoError(c, c.Set(c.Context(), key, string(chunkOf(key, size))))
		}
		require.NoError(c, c.Bandwidth(c.master[keys[0]], size*3/2))
		var given [][]byte
		codec := batch.BytesCodec{Alloc: func(n int) []byte {
			given = append(given, make([]byte, 0, n+7))
			return given[len(given)-1]
		}}
		values, err := batch.MGetAs(c.within(time.Second), c.client, codec, keys)
		require.ErrorIs(c, err, context.DeadlineExceeded)
		n := 0
		for key, value := range values.All() {
			require.True(c, bytes.Equal(chunkOf(key, size), value))
			require.Same(c, &given[n][:1][0], &value[0])
			require.Equal(c, size+7, cap(value), "a pool needs the capacity back")
			overwrite(value)
			n++
		}
		require.Positive(c, n)
		time.Sleep(time.Minute) // the other replies arrive
		require.Len(c, given, n)
		for _, memory := range given {
			require.Equal(c, size, bytes.Count(memory[:size], []byte("#")))
		}
	})
}

func TestTooLittleMemoryFromAllocFailsOnlyItsKey(t *testing.T) {
	runLargeCall(t, "full pool", func(c *largeCall) {
		require.NoError(c, c.client.MSet(c.Context(), "a", "fits", "b", "too long", "c", "").Err())
		codec := batch.BytesCodec{Alloc: func(int) []byte { return make([]byte, 4) }}
		values, err := batch.MGetAs(c.Context(), c.client, codec, []string{"a", "b", "missing", "c"})
		require.ErrorContains(c, err, "room for 4 bytes: want 8")
		require.Equal(c, slotmesh.Done, values.Outcome(1))
		require.Equal(c, map[string][]byte{"a": []byte("fits"), "c": {}}, maps.Collect(values.All()))
		for key := range values.All() {
			require.Equal(c, "a", key)
			break
		}
	})
	require.Empty(t, maps.Collect((*batch.TypedValues[int])(nil).All()))
}

func TestByteSlicesMayBeReusedOnceMSetAsHasReturned(t *testing.T) {
	write := func(ctx context.Context, c *largeCall, items []batch.Item[[]byte]) (*batch.Results, error) {
		done, err := batch.MSetAs(ctx, c.client, batch.BytesCodec{}, items)
		for _, item := range items {
			overwrite(item.Value)
		}
		return done, err
	}
	for situation, run := range map[string]func(*largeCall, []batch.Item[[]byte]){
		"Retry": func(c *largeCall, items []batch.Item[[]byte]) {
			master := c.client.SlotMap().Master(hashtag.Slot(items[0].Key))
			require.NoError(c, c.Kill(master))
			time.Sleep(time.Second)
			done, err := write(c.within(time.Second), c, items)
			require.Error(c, err)
			require.NoError(c, c.Restart(c.Context(), master))
			require.NoError(c, done.Retry(c.within(time.Minute), c.client))
		},
		"timed out": func(c *largeCall, items []batch.Item[[]byte]) {
			resume := c.Hold(clustertest.Selector{Key: items[0].Key})
			done, err := write(c.within(time.Second), c, items)
			require.Error(c, err)
			resume.Release()
			time.Sleep(time.Minute)
			for _, item := range items {
				require.NotContains(c, c.client.Get(c.Context(), item.Key).Val(), "#")
			}
			require.NoError(c, done.Retry(slotmesh.Idempotent(c.Context()), c.client))
		},
		"hook": func(c *largeCall, items []batch.Item[[]byte]) {
			var kept []redis.Cmder
			c.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				kept = append(kept, cmds...)
				return send()
			}))
			_, err := write(c.Context(), c, items)
			require.NoError(c, err)
			require.NotEmpty(c, kept)
			require.False(c, strings.Contains(fmt.Sprint(kept), "#"))
		},
	} {
		for _, format := range chunkKeys {
			for _, ttl := range []time.Duration{0, time.Hour} {
				runLargeCall(t, fmt.Sprint(situation, "/", format, "/", ttl), func(c *largeCall) {
					items, _ := chunks(format)
					items[0].TTL = ttl
					run(c, items)
					c.requireChunks(items)
				})
			}
		}
	}
}

// A markingCodec embeds a BytesCodec, and changes both directions.
type markingCodec struct{ batch.BytesCodec }

func (markingCodec) Encode(value []byte) (string, error) { return "<" + string(value), nil }

func (c markingCodec) Decode(data string, value *[]byte) error {
	return c.BytesCodec.Decode(data+">", value)
}

func TestCodecThatEmbedsBytesCodecKeepsItsMethods(t *testing.T) {
	runLargeCall(t, "marks", func(c *largeCall) {
		value := strings.Repeat("v", 2000)
		_, err := batch.MSetAs(c.Context(), c.client, markingCodec{}, []batch.Item[[]byte]{{Key: "a", Value: []byte(value)}})
		require.NoError(c, err)
		values, err := batch.MGetAs(c.Context(), c.client, markingCodec{}, []string{"a"})
		require.NoError(c, err)
		require.Equal(c, "<"+value+">", string(values.Map()["a"]))
	})
}

// The reply of GetToBuffer is reused. Those of the commands beside it are not.
func TestGetToBufferLeavesTheOtherValuesOfItsPipelineAlone(t *testing.T) {
	runLargeCall(t, "one slot", func(c *largeCall) {
		const size = 16_000
		ctx, buffer, keys := c.Context(), make([]byte, size), []string{"{a}0", "{a}1", "{a}2"}
		for _, key := range keys {
			require.NoError(c, c.Set(ctx, key, string(chunkOf(key, size))))
		}
		var gets []*redis.StringCmd
		for i, key := range keys {
			p, other := c.client.Pipeline(), keys[(i+1)%len(keys)]
			p.GetToBuffer(ctx, other, buffer)
			gets = append(gets, p.Get(ctx, key))
			_, err := p.Exec(ctx)
			require.NoError(c, err)
			require.True(c, bytes.Equal(chunkOf(other, size), buffer))
		}
		for i, get := range gets {
			require.True(c, get.Val() == string(chunkOf(keys[i], size)))
		}
	})
}

// This is the guide's cache that prefers a miss to a wait.
func TestReadWithoutRetriesDoesNotWaitForADeadMaster(t *testing.T) {
	runLargeCall(t, "killed", func(c *largeCall) {
		dead, wanted := c.master[c.keys[0]], map[string][]byte{}
		for _, key := range c.keys {
			require.NoError(c, c.client.Set(c.Context(), key, key, 0).Err())
			if c.master[key] != dead {
				wanted[key] = []byte(key)
			}
		}
		require.NoError(c, c.Kill(dead))
		for range 5 {
			begun := time.Now()
			values, err := batch.MGetAs(slotmesh.WithMaxWait(c.within(100*time.Millisecond), 0), c.client, batch.BytesCodec{}, c.keys)
			require.Error(c, err)
			require.Equal(c, wanted, maps.Collect(values.All()))
			require.Less(c, time.Since(begun), 10*time.Millisecond)
			time.Sleep(time.Second)
		}
	})
}
