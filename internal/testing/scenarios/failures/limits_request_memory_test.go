package failures_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The buffers of large requests are reused. A request must never contain another caller's data, even if the other
// caller has cancelled its call.
func TestLargeRequestsKeepTheirValues(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(time.Millisecond)
		ctx := c.Context()
		for i := range 8 {
			c.Callers.Go(func() {
				for round := range 6 {
					key, value := strconv.Itoa(i), strings.Repeat(string(rune('0'+i*6+round)), 65_400+round%3*40_000)
					short, cancel := context.WithTimeout(ctx, time.Microsecond)
					c.Client.Set(short, "given up", value, 0)
					cancel()
					assert.NoError(c.T, c.Client.Set(ctx, key, value, 0).Err())
					assert.True(c.T, c.Client.Get(ctx, key).Val() == value)
				}
			})
		}
	})
}
