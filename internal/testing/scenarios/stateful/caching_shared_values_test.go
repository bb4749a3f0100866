//go:build integration

package stateful_test

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

func shareValues(o *slotmesh.Options) { o.Cache.ShareValues = true }

func TestHitsShareMemoryOnlyWithTheOption(t *testing.T) {
	for share, change := range map[bool]func(*slotmesh.Options){false: func(*slotmesh.Options) {}, true: shareValues} {
		embedded(t, func(f *fixture) {
			f.cache("a", "b")
			require.NoError(f.T, f.cached.HSet(f.ctx, "hash", "field", "old").Err())
			require.NoError(f.T, f.cached.RPush(f.ctx, "list", "old").Err())
			for name, read := range map[string]func() string{
				"get":     func() string { return f.get("a") },
				"mget":    func() string { return f.cached.MGet(f.ctx, "a", "b").Val()[0].(string) },
				"hgetall": func() string { return f.cached.HGetAll(f.ctx, "hash").Val()["field"] },
				"hmget":   func() string { return f.cached.HMGet(f.ctx, "hash", "field").Val()[0].(string) },
				"lrange":  func() string { return f.cached.LRange(f.ctx, "list", 0, -1).Val()[0] },
				"batch": func() string {
					values, err := batch.MGet(f.ctx, f.cached, []string{"a", "b"})
					require.NoError(f.T, err)
					value, _ := values.At(0)
					return value
				},
			} {
				read()
				var first, second string
				require.Zero(f.T, f.sent(func() { first, second = read(), read() }), name)
				require.Equal(f.T, []string{"old", "old"}, []string{first, second}, name)
				isImmutable := name == "hgetall" || name == "hmget" // see TestNoCallerCanChangeACachedHash
				require.Equal(f.T, share || isImmutable, unsafe.StringData(first) == unsafe.StringData(second), name)
			}
		}, change)
	}
}

// These decoders modify the bytes that they get.
type (
	binaryEraser struct{}
	textEraser   struct{}
)

func (*binaryEraser) UnmarshalBinary(data []byte) error { clear(data); return nil }
func (*textEraser) UnmarshalText(data []byte) error     { clear(data); return nil }

// Hits share the strings of a hash, so go-redis must never hand them out as bytes.
func TestNoCallerCanChangeACachedHash(t *testing.T) {
	embedded(t, func(f *fixture) {
		want := map[string]string{"bytes": "old", "binary": "old", "text": "old"}
		require.NoError(f.T, f.cached.HSet(f.ctx, "hash", want).Err())
		var row struct {
			Bytes  []byte       `redis:"bytes"`
			Binary binaryEraser `redis:"binary"`
			Text   textEraser   `redis:"text"`
		}
		readAndErase := func() {
			all := f.cached.HGetAll(f.ctx, "hash")
			require.Equal(f.T, want, all.Val())
			require.NoError(f.T, all.Scan(&row))
			clear(row.Bytes)
			clear(all.Val())

			some := f.cached.HMGet(f.ctx, "hash", "bytes", "binary", "text", "missing")
			require.Equal(f.T, []any{"old", "old", "old", nil}, some.Val())
			require.NoError(f.T, some.Scan(&row))
			clear(row.Bytes)
			clear(some.Val())
		}
		readAndErase()
		for range 3 {
			require.Zero(f.T, f.sent(readAndErase))
		}

		require.NoError(f.T, f.cached.HSet(f.ctx, "hash", "bytes", "new").Err())
		require.Zero(f.T, f.cached.Stats().Cache.Bytes)
		for range 3 {
			require.Equal(f.T, "new", f.cached.HGetAll(f.ctx, "hash").Val()["bytes"])
			require.Equal(f.T, "new", f.cached.HMGet(f.ctx, "hash", "bytes").Val()[0])
		}
	})
}

// The reply to an MGET within one slot is put together in a buffer that the next call uses again.
func TestSharedValueNeverChanges(t *testing.T) {
	embedded(t, func(f *fixture) {
		first, second := []string{"{1}a", "{1}b", "other"}, []string{"{2}a", "{2}b", "other"}
		f.cache(first...)
		f.set("{2}a", "two")
		f.set("{2}b", "two")
		var kept []any
		for range 3 {
			kept = append(f.cached.MGet(f.ctx, first...).Val(), f.get("other"))
			require.Equal(f.T, []any{"two", "two", "old"}, f.cached.MGet(f.ctx, second...).Val())
		}
		f.set("other", "new")
		f.await("other", "new")
		require.Equal(f.T, []any{"old", "old", "old", "old"}, kept)
	}, shareValues)
}
