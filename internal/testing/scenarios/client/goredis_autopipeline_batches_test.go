//go:build integration

package client_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestAsyncAutoPipelinerCutsABatchOnlyAtALimitOfItsUser(t *testing.T) {
	const latency = 10 * time.Millisecond
	roundTrips := func(o *redis.AutoPipelineOptions) (n int) {
		withOwnTimers(t, harness.Config{}, func(c *harness.Cluster) {
			t, client, value := c.T, c.Client, strings.Repeat("v", 1000)
			async, err := client.AsyncAutoPipelineWithOptions(o)
			require.NoError(t, err)
			write := func() {
				var last *redis.StatusCmd
				for i := range 900 {
					last = async.Set(t.Context(), strconv.Itoa(i), value, 0)
				}
				require.NoError(t, last.Err())
			}
			write() // opens the connections
			for _, addr := range c.Masters() {
				require.NoError(t, c.Faults.Latency(addr, latency))
			}
			start := time.Now()
			write()
			n = int(time.Since(start) / latency)
		})
		return n
	}
	require.LessOrEqual(t, roundTrips(nil), 3, "the first batch can leave before all commands are queued, and may need a connection")
	require.GreaterOrEqual(t, roundTrips(&redis.AutoPipelineOptions{MaxBatchBytes: 128 << 10}), 7)
}
