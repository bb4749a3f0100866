//go:build integration

package failures_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestRepeatedCommandBlocksOnlyForTheRestOfItsTimeout(t *testing.T) {
	for _, after := range []time.Duration{6 * time.Second, 9999 * time.Millisecond} {
		harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			begun, result := time.Now(), make(chan *redis.StringSliceCmd, 1)
			c.Callers.Go(func() { result <- c.Client.BLPop(c.Context(), 10*time.Second, "jobs") })
			time.Sleep(after)
			require.NoError(c.T, c.Promote(c.Context(), c.Addrs()[1]))
			cmd := <-result
			require.Equal(c.T, redis.Nil, cmd.Err())
			require.InDelta(c.T, 10, time.Since(begun).Seconds(), 0.1)
			require.EqualValues(c.T, 10, cmd.Args()[2], "the caller's command is unchanged")
		})
	}
}
