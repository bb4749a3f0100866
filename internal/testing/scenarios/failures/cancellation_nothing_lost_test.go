//go:build integration

package failures_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A taker is a way to take something that exists only once: a job or a lock.
type taker struct {
	limit time.Duration // how long a write waits for its reply after the cancellation; 0 for a pop, which must always get it
	offer func(ctx context.Context, r *slotmesh.Client, key string) error
	take  func(ctx context.Context, r *slotmesh.Client, key string) error
	// reset removes the offer, and reports whether it was still there.
	reset func(ctx context.Context, r *slotmesh.Client, key string) (left bool, err error)
}

func offerElement(ctx context.Context, r *slotmesh.Client, key string) error {
	return r.RPush(ctx, key, "job").Err()
}

func deleteKey(ctx context.Context, r *slotmesh.Client, key string) (existed bool, err error) {
	n, err := r.Del(ctx, key).Result()
	return n == 1, err
}

var takers = map[string]taker{
	"BLPOP": {
		offer: offerElement, reset: deleteKey,
		take: func(ctx context.Context, r *slotmesh.Client, key string) error { return r.BLPop(ctx, 0, key).Err() },
	},
	"BLMOVE": {
		offer: offerElement, reset: deleteKey,
		take: func(ctx context.Context, r *slotmesh.Client, key string) error {
			return r.BLMove(ctx, key, key+"taken", "left", "left", 0).Err()
		},
	},
	"BZPOPMIN": {
		reset: deleteKey,
		offer: func(ctx context.Context, r *slotmesh.Client, key string) error {
			return r.ZAdd(ctx, key, redis.Z{Member: "job"}).Err()
		},
		take: func(ctx context.Context, r *slotmesh.Client, key string) error { return r.BZPopMin(ctx, 0, key).Err() },
	},
	"XREADGROUP": {
		offer: func(ctx context.Context, r *slotmesh.Client, key string) error {
			return r.XAdd(ctx, &redis.XAddArgs{Stream: key + "stream", Values: []string{"job", "1"}}).Err()
		},
		take: func(ctx context.Context, r *slotmesh.Client, key string) error {
			return r.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "worker", Streams: []string{key + "stream", ">"}}).Err()
		},
		reset: func(ctx context.Context, r *slotmesh.Client, key string) (bool, error) {
			err := r.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "test", Streams: []string{key + "stream", ">"}, Block: -1}).Err()
			if err == redis.Nil {
				return false, nil
			}
			return true, err
		},
	},
	"lock": {
		limit: writeGrace,
		offer: func(context.Context, *slotmesh.Client, string) error { return nil },
		take: func(ctx context.Context, r *slotmesh.Client, key string) error {
			return r.Eval(ctx, "return redis.call('set', KEYS[1], 'owner', 'nx')", []string{key}).Err()
		},
		reset: func(ctx context.Context, r *slotmesh.Client, key string) (bool, error) {
			locked, err := deleteKey(ctx, r, key)
			return !locked, err
		},
	},
}

// The offer, the call and its cancellation race with each other. Afterwards, either the caller has the thing, or it is
// still there.
func TestCancellationsLoseNothing(t *testing.T) {
	const cancellations = 1000
	for name, taker := range takers {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				client, slot := clusterClient(c, false), c.NewSlot()
				outcomes := map[routing.Outcome]int{}
				for n, round := 0, 0; n < cancellations; round++ {
					key := harness.KeyIn(slot, strconv.Itoa(round))
					require.NoError(c.T, client.XGroupCreateMkStream(c.T.Context(), key+"stream", "g", "$").Err())
					if outcome, hit := taker.race(c, client, key); hit {
						outcomes[outcome]++
						n++
					}
				}
				c.T.Logf("outcomes of the calls that were cancelled: %v", outcomes)
				require.Less(c.T, outcomes[routing.Unknown], cancellations/2)
			})
		})
	}
}

// race makes one call and checks its result. `hit` is false if the call had returned before the cancellation.
func (k taker) race(c *harness.Cluster, client *slotmesh.Client, key string) (outcome routing.Outcome, hit bool) {
	background := c.T.Context()
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	soon := func() { time.Sleep(rand.N(time.Microsecond << rand.N(12))) }
	var others sync.WaitGroup
	var offerErr error
	var cancelled time.Time
	others.Go(func() { soon(); offerErr = k.offer(background, client, key) })
	others.Go(func() { soon(); cancelled = time.Now(); cancel() })
	err := k.take(ctx, client, key)
	hit, returned := ctx.Err() != nil, time.Now()
	others.Wait()
	require.NoError(c.T, offerErr)
	left, resetErr := k.reset(background, client, key)
	require.NoError(c.T, resetErr)
	if err != nil {
		require.ErrorIs(c.T, err, context.Canceled)
	}
	if outcome = routing.OutcomeOf(err); outcome == routing.Unknown {
		require.NotZero(c.T, k.limit, "%v", err)
		// On a busy machine, even a healthy node can be silent for the whole limit.
		require.GreaterOrEqual(c.T, returned.Sub(cancelled), k.limit, "it gave up early: %v", err)
	} else {
		require.Equal(c.T, err != nil, left, "error of the call: %v", err)
	}
	return outcome, hit
}
