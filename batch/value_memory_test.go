package batch_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

func textsOf(cmd *redis.SliceCmd) (texts []string) {
	for _, value := range cmd.Val() {
		texts = append(texts, value.(string))
	}
	return texts
}

func valuesOf(n int, at func(int) (string, bool)) []string {
	texts := make([]string, n)
	for i := range texts {
		texts[i], _ = at(i)
	}
	return texts
}

// A job keeps the first value of a call. The garbage collector must free all others.
func TestValueKeepsOnlyItselfAlive(t *testing.T) {
	reads := map[string]func(c *largeCall, keys []string) []string{
		"Client.MGet": func(c *largeCall, keys []string) []string { return textsOf(c.client.MGet(c.Context(), keys...)) },
		"MGet in a pipeline": func(c *largeCall, keys []string) []string {
			p := c.client.Pipeline()
			mget := p.MGet(c.Context(), keys...)
			p.Ping(c.Context())
			_, _ = p.Exec(c.Context())
			return textsOf(mget)
		},
		"MGetAs": func(c *largeCall, keys []string) []string {
			values, _ := batch.MGetAs(c.Context(), c.client, batch.StringCodec{}, keys)
			return valuesOf(len(keys), values.At)
		},
		"MGetSeq": func(c *largeCall, keys []string) (texts []string) {
			for _, value := range batch.MGetSeq(c.Context(), c.client, slices.Values(keys)) {
				texts = append(texts, value.Data)
			}
			return texts
		},
		"Loader": func(c *largeCall, keys []string) []string {
			loader, err := slotmesh.NewLoader(c.client, slotmesh.LoaderOptions[string, string]{
				Key: strings.Clone, TTL: time.Hour, Codec: batch.StringCodec{},
				Load: func(context.Context, []string) (map[string]string, error) { return nil, nil },
			})
			require.NoError(c, err)
			loaded, _ := loader.Get(c.Context(), keys)
			return valuesOf(len(keys), func(i int) (string, bool) { return loaded[i].Value, true })
		},
	}
	for name, read := range reads {
		for _, format := range []string{"key%d", "{one slot}%d"} {
			for _, size := range []int{32, 2000} {
				runLargeCall(t, fmt.Sprint(name, "/", format, "/", size), func(c *largeCall) {
					keys, value := make([]string, 10), strings.Repeat("v", size)
					for i := range keys {
						keys[i] = fmt.Sprintf(format, i)
						require.NoError(c, c.Set(c.Context(), keys[i], value))
					}
					texts := read(c, keys)
					require.Equal(c, len(keys), strings.Count(strings.Join(texts, " "), value))
					kept, others := texts[0], []weak.Pointer[byte]{}
					for _, text := range texts[1:] {
						others = append(others, weak.Make(unsafe.StringData(text)))
					}
					clear(texts)
					for range 3 { // a sync.Pool drops its objects in the second collection
						runtime.GC()
					}
					for i, other := range others {
						require.True(c, other.Value() == nil, "value %d is still in memory", i+1)
					}
					runtime.KeepAlive(kept)
				})
			}
		}
	}
}
