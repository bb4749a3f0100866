//go:build integration

package failures_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// Over TLS, pops share records while their node is fast. Once it is overloaded, they must do as well as with a connection for each.
func TestHeavy_OverloadedNodeServesPopsThatShareRecordsAsAPoolDoes(t *testing.T) {
	const jobs, length = 10_000, time.Second
	for _, c := range []struct {
		cost   time.Duration
		factor float64
	}{{500 * time.Microsecond, 2}, {2 * time.Millisecond, 5}, {10 * time.Millisecond, 20}} {
		inTime := make(map[bool]int64)
		for _, shares := range []bool{false, true} {
			name, cfg := fmt.Sprint(c.cost, " x", c.factor, " shares=", shares), clustertest.Config{Standalone: true, TLS: clustertest.ValidCertificate}
			withBusyRig(t, name, cfg, func(t *testing.T, r *busyRig) {
				options := &redis.Options{Addr: r.busy, Dialer: r.dial, TLSConfig: r.TLSConfig(), PoolSize: 20}
				client := slotmesh.NewWith(options, func(o *slotmesh.Options) { o.DisableConnSharing = !shares })
				defer client.Close()
				require.NoError(t, client.RPush(t.Context(), busyKey, slices.Repeat([]any{"job"}, jobs)...).Err())
				for range 5 {
					burst(200, 0, func(ctx context.Context, _ int) error {
						if err := client.LPop(ctx, otherKey).Err(); err != redis.Nil {
							return err
						}
						return nil
					}).requireNoFailure(t, "while the node is fast")
				}
				r.Cost.Store(int64(c.cost))
				var taken atomic.Int64
				spike := r.arrive(c.factor/c.cost.Seconds(), length, usualDeadline, func(ctx context.Context, _ int) error {
					err := client.LPop(ctx, busyKey).Err()
					if err == nil {
						taken.Add(1)
					}
					return cmp.Or(err, ctx.Err())
				})
				spike.running.Wait()
				inTime[shares] = spike.succeeded.Load()
				lost := jobs - client.LLen(t.Context(), busyKey).Val() - taken.Load()
				t.Logf("%d calls: %d succeed, %d in time, %d jobs lost, %d connections", spike.calls, taken.Load(), inTime[shares], lost, client.PoolStats().TotalConns)
				require.Zero(t, lost)
			})
		}
		require.GreaterOrEqual(t, inTime[true], inTime[false]*8/10-20, c)
	}
}
