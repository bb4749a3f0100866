//go:build integration

package stateful_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestWithoutCacheHoldsOnEveryPath(t *testing.T) {
	embedded(t, func(f *fixture) {
		ctx, keys := redis.WithoutCache(f.ctx), []string{harness.KeyOn(0, "k"), harness.KeyOn(1, "k")}
		f.cache(keys...)
		bridge := redis.NewClient(f.cached.RedisOptions())
		defer bridge.Close()
		auto, err := f.cached.AutoPipeline()
		require.NoError(f.T, err)
		async, err := f.cached.AsyncAutoPipeline()
		require.NoError(f.T, err)
		hits := f.cached.Stats().Cache.Hits
		for name, reader := range map[string]redis.Cmdable{
			"client": f.cached, "bridge": bridge, "cluster bridge": clusterBridge(f.T, f.cached), "auto": auto, "async": async,
		} {
			require.Equal(f.T, "old", reader.Get(ctx, keys[0]).Val(), name)
			require.Equal(f.T, []any{"old", "old"}, reader.MGet(ctx, keys...).Val(), name)
			require.Equal(f.T, hits, f.cached.Stats().Cache.Hits, name)
		}
		_, err = batch.MGet(ctx, f.cached, keys)
		require.NoError(f.T, err)
		_, err = f.cached.GetOrLoad(ctx, keys[0], time.Hour, func(context.Context) (string, error) { return "loaded", nil })
		require.NoError(f.T, err)
		require.Equal(f.T, hits, f.cached.Stats().Cache.Hits)
	})
}

func TestCacheFindsAKeyThatIsCreatedWhileItsSlotMoves(t *testing.T) {
	embedded(t, func(f *fixture) {
		slot := f.NewSlot()
		key := harness.KeyIn(slot, "k")
		require.Equal(f.T, missing, f.get(key))
		require.Equal(f.T, 1, f.sent(func() { f.get(key) }), "a further read needs no PTTL")
		f.OpenSlot(slot, 0)
		f.set(key, "new")
		require.Equal(f.T, "new", f.get(key))
	}, func(o *slotmesh.Options) { o.Cache = new(slotmesh.CacheOptions) })
}
