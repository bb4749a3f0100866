//go:build integration

package failures_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// connectWith returns a client that was created from the options of go-redis.
func (r *busyRig) connectWith(o redis.UniversalOptions, adjust func(*slotmesh.Options)) *slotmesh.Client {
	o.Addrs, o.Dialer = r.Masters(), r.Dialer
	if sentinels := r.Sentinels(); len(sentinels) > 0 {
		o.Addrs, o.MasterName = sentinels, "mymaster"
	}
	client := slotmesh.NewWith(&o, adjust)
	r.t.Cleanup(func() { _ = client.Close() })
	require.NoError(r.t, client.Ready(r.t.Context()))
	return client
}

func eachKindOfCall(client *slotmesh.Client) loadCall {
	kinds := slices.Sorted(maps.Keys(costlyCalls))
	return func(ctx context.Context, i int) error { return costlyCalls[kinds[i%len(kinds)]](ctx, client, i) }
}

// go-redis sends its calls to a server that pauses, and needs no retry if the replies come within ReadTimeout.
func TestHeavy_PauseShorterThanReadTimeoutFailsNoCall(t *testing.T) {
	for where, cfg := range eachDeployment {
		for name, test := range map[string]struct {
			options         redis.UniversalOptions
			pause, deadline time.Duration
		}{
			"defaults":             {pause: 4900 * time.Millisecond},
			"long ReadTimeout":     {options: redis.UniversalOptions{ReadTimeout: 10 * time.Second}, pause: 9 * time.Second},
			"and many retries":     {options: redis.UniversalOptions{ReadTimeout: 10 * time.Second, MaxRetries: 7}, pause: 9 * time.Second},
			"no retries":           {options: redis.UniversalOptions{MaxRetries: -1}, pause: 2 * time.Second},
			"no retries, deadline": {options: redis.UniversalOptions{MaxRetries: -1}, pause: 2 * time.Second, deadline: 3 * time.Second},
			"no ReadTimeout":       {options: redis.UniversalOptions{MaxRetries: -1, ReadTimeout: -1}, pause: 2 * time.Second},
		} {
			withBusyRig(t, where+", "+name, cfg, func(t *testing.T, r *busyRig) {
				call := eachKindOfCall(r.connectWith(test.options, nil))
				require.NoError(t, r.Pause(r.busy))
				time.AfterFunc(test.pause, func() { assert.NoError(t, r.Resume(r.busy)) })
				r.arrive(20, test.pause+time.Second, test.deadline, call).requireNoFailure(t, "in the pause")
			})
		}
	}
}

func TestPauseRejectsNoCallerInALoop(t *testing.T) {
	for _, deadline := range []time.Duration{0, 10 * time.Second} {
		withBusyRig(t, deadline.String(), aCluster, func(t *testing.T, r *busyRig) {
			client, end := r.connectWith(redis.UniversalOptions{}, nil), time.Now().Add(6*time.Second)
			time.AfterFunc(time.Second, func() { assert.NoError(t, r.Pause(r.busy)) })
			time.AfterFunc(5*time.Second, func() { assert.NoError(t, r.Resume(r.busy)) })
			burst(100, deadline, func(ctx context.Context, i int) (err error) {
				for ; err == nil && time.Now().Before(end); i++ {
					time.Sleep(300 * time.Millisecond)
					err = client.Exists(ctx, harness.KeyOn(i%3, "k")).Err()
				}
				return err
			}).requireNoFailure(t, "in the pause")
		})
	}
}

func TestSized_PauseAtAHighRateFailsNoCall(t *testing.T) {
	withBusyRig(t, "plain", aPlainServer, func(t *testing.T, r *busyRig) {
		get := getting(r.connectWith(redis.UniversalOptions{}, nil), busyKey)
		require.NoError(t, r.Pause(r.busy))
		time.AfterFunc(3*time.Second, func() { assert.NoError(t, r.Resume(r.busy)) })
		r.arrive(integration.Size[float64](500, 5000), 3*time.Second, 10*time.Second, get).requireNoFailure(t, "in the pause")
	})
}

func TestPauseIsNotAnOldOutage(t *testing.T) {
	withBusyRig(t, "plain", aPlainServer, func(t *testing.T, r *busyRig) {
		call := eachKindOfCall(r.connectWith(redis.UniversalOptions{}, nil))
		require.NoError(t, r.Pause(r.busy))
		defer r.arrive(20, 3*time.Second, time.Second, call).running.Wait()
		time.AfterFunc(700*time.Millisecond, func() { assert.NoError(t, r.Resume(r.busy)) })
		burst(5, time.Second, call).requireNoFailure(t, "shortly before the end of the pause")
	})
}

func TestLimitsOnWaitingHoldAtASilentNode(t *testing.T) {
	const brief = 250 * time.Millisecond
	for name, test := range map[string]struct {
		options      redis.UniversalOptions
		adjust       func(*slotmesh.Options)
		maxWait      time.Duration // of the context
		after, waits time.Duration
	}{
		"old outage":        {after: 6 * time.Second, waits: brief},
		"no retries":        {options: redis.UniversalOptions{MaxRetries: -1}, after: 6 * time.Second},
		"short ReadTimeout": {options: redis.UniversalOptions{MaxRetries: -1, ReadTimeout: time.Second / 2}, after: time.Second},
		"MaxWait":           {adjust: func(o *slotmesh.Options) { o.Retry.MaxWait = brief }, after: time.Second, waits: brief},
		"WithMaxWait":       {maxWait: brief, after: time.Second, waits: brief},
	} {
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			client, ctx := r.connectWith(test.options, test.adjust), t.Context()
			require.NoError(t, r.Pause(r.busy))
			defer r.arrive(20, test.after, 0, getting(client, busyKey)).running.Wait()
			if test.maxWait > 0 {
				ctx = slotmesh.WithMaxWait(ctx, test.maxWait)
			}
			begun := time.Now()
			require.ErrorIs(t, client.Get(ctx, busyKey).Err(), slotmesh.ErrCircuitOpen)
			require.LessOrEqual(t, time.Since(begun), test.waits)
		})
	}
}
