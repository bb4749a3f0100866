//go:build integration

package stateful_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMGetForAHangingNodeDoesNotHoldUpOtherKeys(t *testing.T) {
	embedded(t, func(f *fixture) {
		slow, healthy := harness.KeyOn(0, "k"), harness.KeyOn(1, "k")
		f.cache(slow+"2", healthy+"2")
		defer f.PauseNodes(f.Masters()[0])()
		f.Callers.Go(func() { f.cached.MGet(f.ctx, slow, healthy) })
		pass(time.Millisecond)
		require.Equal(f.T, missing, text(f.cached.Get(f.Within(2*time.Millisecond), healthy)))
		start := time.Now()
		require.Equal(f.T, missing, f.get(healthy))
		require.LessOrEqual(f.T, time.Since(start), 10*time.Millisecond)
	})
}

func TestLargeMGetFillsTheCacheInSteps(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		f := newFixture(c, c.Direct)
		var keys []string
		for i := range 300 {
			keys = append(keys, fmt.Sprintf("%03000d", i))
		}
		mget := func() { require.Len(f.T, f.cached.MGet(f.ctx, keys...).Val(), len(keys)) }
		mget()
		mget()
		require.Zero(f.T, f.sent(mget))
	})
}

func TestMGetInOneSlotShowsNoHalfMSet(t *testing.T) {
	everywhere(t, func(f *fixture) {
		for i := range 200 {
			for _, key := range []string{"{t}a", "{t}b"} {
				f.Callers.Go(func() {
					for range 5 {
						f.get(key)
						if both, err := f.cached.MGet(f.ctx, "{t}a", "{t}b").Result(); assert.NoError(f.T, err) {
							assert.Equal(f.T, both[0], both[1])
						}
					}
				})
			}
			writer := []*slotmesh.Client{f.Client, f.cached}[i%2]
			require.NoError(f.T, writer.MSet(slotmesh.Idempotent(f.ctx), "{t}a", i, "{t}b", i).Err())
			f.Callers.Wait()
		}
		require.Positive(f.T, f.cached.Stats().Cache.Hits)
	})
}
