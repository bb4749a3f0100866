//go:build integration

package client_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// Each node orders the elements of a hash, set or sorted set differently. So a scan cursor is valid only at the node
// that returned it.
func TestScanOfOneKeyReturnsAllElementsWhateverReadFromSays(t *testing.T) {
	real(t, func(c *cluster) {
		const n = 1000
		ctx, hash, set, sorted := c.Context(), harness.KeyOn(0, "hash"), harness.KeyOn(0, "set"), harness.KeyOn(0, "sorted")
		pipe := c.Client.Pipeline()
		for i := range n {
			name := "e" + strconv.Itoa(i)
			pipe.HSet(ctx, hash, name, 1)
			pipe.SAdd(ctx, set, name)
			pipe.ZAdd(ctx, sorted, redis.Z{Score: 1, Member: name})
		}
		pipe.Do(ctx, "wait", 1, 0)
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		for key, scan := range map[string]func(context.Context, string, uint64, string, int64) *redis.ScanCmd{
			hash: c.Client.HScan, set: c.Client.SScan, sorted: c.Client.ZScan,
		} {
			found := make(map[string]bool)
			elements := scan(ctx, key, 0, "", 10).Iterator()
			for element := range elements.Vals(ctx) {
				found[element] = true
			}
			require.NoError(c.T, elements.Err())
			delete(found, "1") // "1" is not an element: it is the value of each field and the score of each member
			require.Equal(c.T, n, len(found), key)
		}
	}, readingFrom(routing.ReadRandom))
}
