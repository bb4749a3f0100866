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
				require.Equal(f.T, share, unsafe.StringData(first) == unsafe.StringData(second), name)
			}
		}, change)
	}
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
