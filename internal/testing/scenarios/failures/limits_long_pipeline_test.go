//go:build integration

package failures_test

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The test needs real servers, because embedded nodes would allocate memory in the same process.
func TestLongPipelineCopiesItsValuesOnlyOnce(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx, value, pipe := c.Context(), strings.Repeat("v", 16<<10), c.Connect(c.Direct).Pipeline()
		const writes = 12_000
		var counts []*redis.IntCmd
		for i := range writes {
			pipe.Set(ctx, harness.KeyOn(i%2, strconv.Itoa(i%100)), value, 0)
			counts = append(counts, pipe.Incr(ctx, harness.KeyOn(i%2, "counter")))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := pipe.Exec(ctx)
		runtime.ReadMemStats(&after)
		require.NoError(c.T, err)
		for i, count := range counts {
			require.EqualValues(c.T, i/2+1, count.Val())
		}
		allocated := int(after.TotalAlloc - before.TotalAlloc)
		c.T.Logf("%d MB for %d MB of values", allocated>>20, writes*len(value)>>20)
		require.Less(c.T, allocated, writes*len(value)*5/4)
	})
}
