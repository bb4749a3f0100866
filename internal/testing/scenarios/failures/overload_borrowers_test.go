//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// watchAndIncrement reads a key, calls `meanwhile`, and writes the key plus one.
func watchAndIncrement(ctx context.Context, client redis.UniversalClient, key string, meanwhile func() error) error {
	return client.Watch(ctx, func(tx *redis.Tx) error {
		n, err := tx.Get(ctx, key).Int()
		if err != nil && err != redis.Nil {
			return err
		}
		if err := meanwhile(); err != nil {
			return err
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, key, n+1, 0).Err() })
		return err
	}, key)
}

func nothing() error { return nil }

func dialsOf(client *slotmesh.Client) (n int64) {
	for _, node := range client.Stats().Nodes {
		n += node.Dials
	}
	return n
}

func TestWatchWhoseFunctionWaitsHoldsUpNoOther(t *testing.T) {
	for name, inner := range map[string]func(context.Context, *slotmesh.Client, int) error{
		"for a service": func(context.Context, *slotmesh.Client, int) error { return nil },
		"for another Watch": func(ctx context.Context, client *slotmesh.Client, i int) error {
			return watchAndIncrement(ctx, client, fmt.Sprint("inner", i), nothing)
		},
	} {
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			require.NoError(t, r.Latency(r.busy, 20*time.Millisecond))
			client := r.connect()
			burst(300, 1500*time.Millisecond, func(ctx context.Context, i int) error {
				return watchAndIncrement(ctx, client, fmt.Sprint("outer", i), func() error {
					time.Sleep(300 * time.Millisecond)
					return inner(ctx, client, i)
				})
			}).requireNoFailure(t, "in the burst")
		})
	}
}

// A call that has left must not leave a watched key or a reply to the next one.
func TestSized_OverloadedWatchersHaveTrueOutcomesAndKeepTheirConnections(t *testing.T) {
	withBusyRig(t, "twice the capacity", aPlainServer, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Millisecond))
		client := r.connect()
		var unknown atomic.Int64
		length := integration.Size(time.Second, 4*time.Second)
		calls := r.arrive(2000, length, usualDeadline, func(ctx context.Context, i int) error {
			err := client.Watch(ctx, func(tx *redis.Tx) error {
				_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, busyCounter).Err() })
				return err
			}, fmt.Sprint("user", i))
			if routing.OutcomeOf(err) == routing.Unknown {
				unknown.Add(1)
			}
			return err
		})
		for _, err := range calls.failures() {
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.NotEmpty(t, calls.failures())
		ran, succeeded := client.IncrBy(t.Context(), busyCounter, 0).Val(), calls.succeeded.Load()
		require.GreaterOrEqual(t, ran, succeeded)
		require.LessOrEqual(t, ran, succeeded+unknown.Load())
		t.Logf("%d calls succeeded, with %d dials", succeeded, dialsOf(client))
		require.Greater(t, float64(succeeded), 700*length.Seconds())
		closed := int(dialsOf(client)) - openConns(client) // how many the pool opens depends on the order of the goroutines
		require.Less(t, closed, 25, "half of the callers have left, which should hardly cost a connection")
	})
}

func TestCallsToSeveralNodesDoNotWaitForEachOther(t *testing.T) {
	withBusyRig(t, "one connection to each", aCluster, func(t *testing.T, r *busyRig) {
		client, value := r.connectWith(redis.UniversalOptions{MaxActiveConns: 1}, nil), strings.Repeat("v", 1<<20+1)
		burst(9, 5*time.Second, func(ctx context.Context, i int) error {
			p := client.Pipeline()
			for n := range 3 {
				p.Set(ctx, harness.KeyOn((i+n)%3, "report"), value, 0)
			}
			_, err := p.Exec(ctx)
			return err
		}).requireNoFailure(t, "in the burst")
		require.LessOrEqual(t, dialsOf(client), int64(3*3), "one for large requests, one for reads, and one for queries")
	})
}

func TestBlockedCallsAboveTheLimitWaitAsInGoRedis(t *testing.T) {
	for name, test := range map[string]struct {
		options redis.UniversalOptions
		blocked int // Limits.Blocked
		calls   int
		fail    int
		after   time.Duration
	}{
		"they get a connection in time": {options: redis.UniversalOptions{MaxActiveConns: 3}, calls: 9},
		"PoolTimeout ends the wait":     {options: redis.UniversalOptions{MaxActiveConns: 3, PoolTimeout: 100 * time.Millisecond}, calls: 5, fail: 2, after: 400 * time.Millisecond},
		"Limits.Blocked has no wait":    {options: redis.UniversalOptions{MaxActiveConns: 1}, blocked: 3, calls: 5, fail: 2},
	} {
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			client := r.connectWith(test.options, func(o *slotmesh.Options) { o.Limits.Blocked = test.blocked })
			begun := time.Now()
			calls := burst(test.calls, 0, func(ctx context.Context, _ int) error {
				err := client.BLPop(ctx, time.Second, "jobs").Err()
				if took := time.Since(begun); err != redis.Nil && (took-test.after).Abs() > 20*time.Millisecond {
					t.Errorf("failed after %v: %v", took, err)
				}
				return err
			})
			require.Len(t, calls.failures(), test.fail)
			for _, err := range calls.failures() {
				harness.RequireOutcome(t, err, redis.ErrPoolTimeout, routing.NotExecuted)
			}
		})
	}
}

func TestCloseEndsBorrowersThatWait(t *testing.T) {
	withBusyRig(t, "each kind", aPlainServer, func(t *testing.T, r *busyRig) {
		client, large := r.connectWith(redis.UniversalOptions{MaxActiveConns: 1}, nil), strings.Repeat("v", 1<<20+1)
		holder := burst(1, 0, func(ctx context.Context, _ int) error { return client.BLPop(ctx, 0, "jobs").Err() })
		time.Sleep(time.Second)
		waiting := burst(9, 0, func(ctx context.Context, i int) error {
			switch i % 3 {
			case 0:
				return client.BLPop(ctx, 0, "jobs").Err()
			case 1:
				return client.Set(ctx, "report", large, 0).Err()
			default:
				return watchAndIncrement(ctx, client, "stock", nothing)
			}
		})
		require.NoError(t, client.Close())
		require.Len(t, holder.failures(), 1)
		require.Len(t, waiting.failures(), 9)
		for _, err := range waiting.failures() {
			harness.RequireOutcome(t, err, slotmesh.ErrClosed, routing.NotExecuted)
		}
		require.Zero(t, waiting.longest)
	})
}

func TestIdleWorkersLeaveWatchItsConnections(t *testing.T) {
	withBusyRig(t, "MaxActiveConns", aPlainServer, func(t *testing.T, r *busyRig) {
		const limit = 10
		client := slotmesh.NewClient(&redis.Options{Addr: r.busy, Dialer: r.dial, MaxActiveConns: limit})
		defer client.Close()
		workers := burst(limit, 0, func(ctx context.Context, _ int) error { return client.BLPop(ctx, 10*time.Second, "jobs").Err() })
		time.Sleep(100 * time.Millisecond)
		burst(100, 500*time.Millisecond, func(ctx context.Context, i int) error {
			return watchAndIncrement(ctx, client, fmt.Sprint("k", i), nothing)
		}).requireNoFailure(t, "beside the workers")
		require.LessOrEqual(t, dialsOf(client), int64(2*limit+2))
		workers.requireNoFailure(t, "among the workers")
	})
}

func TestBurstOfDistantWatchesKeepsItsDeadlineWithoutTLS(t *testing.T) {
	withBusyRig(t, "20 ms", aPlainServer, func(t *testing.T, r *busyRig) {
		const roundTrip = 20 * time.Millisecond
		require.NoError(t, r.Latency(r.busy, roundTrip))
		client := r.connect(func(o *slotmesh.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if err := sleep.For(ctx, roundTrip); err != nil { // the handshake of TCP
					return nil, err
				}
				return r.dial(ctx, network, addr)
			}
		})
		burst(500, 250*time.Millisecond, func(ctx context.Context, i int) error {
			return watchAndIncrement(ctx, client, fmt.Sprint("k", i), nothing)
		}).requireNoFailure(t, "in the burst")
	})
}

func TestBurstOfWatchLeavesAFullServerRoomForOthers(t *testing.T) {
	withBusyRig(t, "maxclients", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect()
		_, err := r.Do(t.Context(), r.busy, "config", "set", "maxclients", 64)
		require.NoError(t, err)
		slowly := func() error { time.Sleep(100 * time.Millisecond); return nil }
		burst(200, 0, func(ctx context.Context, i int) error {
			return watchAndIncrement(ctx, client, fmt.Sprint("k", i), slowly)
		}).requireNoFailure(t, "in the burst")
		require.LessOrEqual(t, openConns(client), 20)
	})
}
