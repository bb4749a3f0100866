//go:build integration

package sharding_test

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// In MGET every argument is a key, but in MSET keys and values alternate. If the client confused the two layouts
// within a pipeline, a command would read or write the wrong keys.
func TestCrossSlotCommandsOfOnePipelineKeepTheirOwnKeys(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		pipe := c.Client.Pipeline()
		var reads []*redis.SliceCmd
		for n := range 4 {
			var keys []string
			var pairs []any
			for i := range n + 2 {
				keys = append(keys, harness.KeyOn(i%3, fmt.Sprint("pipeline", n, i)))
				pairs = append(pairs, keys[i], fmt.Sprint(n, "-", i))
			}
			pipe.MSet(c.Context(), pairs...)
			reads = append(reads, pipe.MGet(c.Context(), keys...))
		}
		_, err := pipe.Exec(c.Context())
		require.NoError(c.T, err)
		for n, read := range reads {
			var want []any
			for i := range n + 2 {
				want = append(want, fmt.Sprint(n, "-", i))
			}
			require.Equal(c.T, want, read.Val())
		}
	})
}
