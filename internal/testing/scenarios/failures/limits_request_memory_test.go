//go:build integration

package failures_test

import (
	"context"
	"slices"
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

// The buffers of long pipelines and the blocks of long arrays are reused too, also while other calls end halfway.
func TestBulkMemoryIsPrivateAndGivenBack(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		ctx := c.Context()
		c.OpenConnections(c.Client)
		before := harness.MeasureFootprint()
		push := func(ctx context.Context, key string, values []string) error {
			p := c.Client.Pipeline()
			p.Del(ctx, key)
			for _, value := range values {
				p.RPush(ctx, key, value)
			}
			_, err := p.Exec(ctx)
			return err
		}
		for i := range 8 {
			c.Callers.Go(func() {
				for round := range 4 {
					key := strconv.Itoa(i)
					values := slices.Repeat([]string{strings.Repeat(string(rune('0'+i*4+round)), 4000)}, 100+100*round)
					_ = push(c.Within(time.Duration(i)*time.Millisecond), "given up", values)
					assert.NoError(c.T, push(ctx, key, values))
					c.Client.LRange(c.Within(time.Duration(i)*time.Millisecond), key, 0, -1)
					assert.True(c.T, slices.Equal(values, c.Client.LRange(ctx, key, 0, -1).Val()))
				}
			})
		}
		c.Callers.Wait()
		for _, addr := range c.Masters() { // the nodes are in this process too
			assert.NoError(c.T, c.Restart(ctx, addr))
		}
		harness.RequireNoMoreHeap(c.T, before)
	})
}
