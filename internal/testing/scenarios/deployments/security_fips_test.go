//go:build integration

package deployments_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The check `fips` runs this test with GODEBUG=fips140=only. It needs real time, because crypto/rand panics in a bubble there.
func TestCallsThatNeedSHA1(t *testing.T) {
	calls := func(c *harness.Cluster) {
		ctx := c.Context()
		failed := c.Client.Eval(ctx, "return redis.error_reply('ERR no stock')", []string{"k"}).Err() // the connection computes its name
		require.True(c.T, redis.HasErrorPrefix(failed, "no stock"), "%v", failed)
		require.EqualValues(c.T, 7, redis.NewScriptServerSHA("return 7").Run(ctx, c.Client, []string{"k"}).Val())

		for _, value := range []string{"new", "small", largeValue, "after a large one"} {
			_, err := slotmesh.Update(ctx, c.Client, batch.StringCodec{}, "k", 0, func(string, bool) (string, error) { return value, nil })
			require.NoError(c.T, err)
		}
		require.Equal(c.T, "after a large one", c.Value("k"))
	}
	t.Run("embedded", func(t *testing.T) { harness.Sockets(t, calls) })
	t.Run("real", func(t *testing.T) { harness.Real(t, calls) })
}
