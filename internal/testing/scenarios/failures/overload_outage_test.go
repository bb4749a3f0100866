//go:build integration

package failures_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

func TestHeavy_ShortOutageFailsNoCall(t *testing.T) {
	for name, cfg := range eachDeployment {
		for _, test := range []struct {
			killed     bool
			rate       float64
			perRequest int
		}{{false, 600, 1}, {true, 600, 1}, {true, 20, 1}, {false, 100, 10}} {
			withBusyRig(t, fmt.Sprintf("%s %+v", name, test), cfg, func(t *testing.T, r *busyRig) {
				client := r.connect()
				request := func(ctx context.Context, i int) (err error) {
					for n := 0; n < test.perRequest && err == nil; n++ {
						err = client.Exists(ctx, harness.KeyOn((i+n)%3, "k")).Err()
					}
					return err
				}
				r.arrive(test.rate, time.Second, 10*time.Second, request).requireNoFailure(t, "before the outage")
				begin, end := r.Pause, r.Resume
				if test.killed {
					begin, end = r.Kill, func(addr string) error { return r.Restart(t.Context(), addr) }
				}
				require.NoError(t, begin(r.busy))
				time.AfterFunc(4*time.Second, func() { assert.NoError(t, end(r.busy)) })
				r.arrive(test.rate, 5*time.Second, 10*time.Second, request).requireNoFailure(t, "during the outage")
			})
		}
	}
}

func TestHeavy_CallsAreRejectedOnlyToFreeCallersForHealthyShards(t *testing.T) {
	for name, cfg := range eachDeployment {
		withBusyRig(t, "all masters pause: "+name, cfg, func(t *testing.T, r *busyRig) {
			client := r.connect()
			for _, addr := range r.Masters() {
				require.NoError(t, r.Pause(addr))
				time.AfterFunc(4*time.Second, func() { _ = r.Resume(addr) })
			}
			require.Error(t, burst(1, time.Second, func(ctx context.Context, _ int) error { return client.Ready(ctx) }).failures()[0])
			burst(100, 10*time.Second, counting(client)).requireNoFailure(t, "in the pause")
		})
	}
	withBusyRig(t, "a replica stops", clustertest.Config{Replicas: 1}, func(t *testing.T, r *busyRig) {
		client := r.connect(func(o *slotmesh.Options) { o.ReadFrom, o.Limits.Waiting = routing.PreferReplica, 1 })
		require.NoError(t, r.Pause(r.Replicas(r.busy)[0]))
		r.arrive(1000, 2*time.Second, 10*time.Second, getting(client, busyKey)).requireNoFailure(t, "with a healthy master")
	})
	withBusyRig(t, "a long outage", aCluster, func(t *testing.T, r *busyRig) {
		client := r.connect(func(o *slotmesh.Options) { o.Retry.OutageWait = -1 }) // only a rejection could end a call early
		require.NoError(t, r.Kill(r.busy))
		// The pace is even. Once the first deadlines have passed, a lull among random arrivals can look like stuck callers.
		calls := new(load)
		for range 3000 {
			calls.start(time.Second, getting(client, busyKey))
			time.Sleep(time.Second / 300)
		}
		require.Len(t, calls.failures(), calls.calls)
		for _, err := range calls.failures() {
			require.ErrorIs(t, err, context.DeadlineExceeded, "requests that arrive at their own pace hold nobody up")
		}
	})
}

func TestHeavy_CallersInALoopKeepTheirCallsToHealthyShards(t *testing.T) {
	for name, test := range map[string]struct {
		deadline time.Duration
		hangs    bool
	}{
		"dead, 100ms": {deadline: 100 * time.Millisecond},
		"dead, 1s":    {deadline: time.Second},
		"dead, 10s":   {deadline: 10 * time.Second},
		"hanging, 1s": {deadline: time.Second, hangs: true},
	} {
		withBusyRig(t, name, aCluster, func(t *testing.T, r *busyRig) {
			for _, addr := range r.Masters() {
				require.NoError(t, r.Latency(addr, 5*time.Millisecond))
			}
			client := r.connect()
			var healthy atomic.Int64
			var over atomic.Bool
			callers := burst(32, 0, func(ctx context.Context, i int) error {
				for ; !over.Load(); i++ {
					call, cancel := context.WithTimeout(ctx, test.deadline)
					if client.Exists(call, harness.KeyOn(i%3, "k")).Err() == nil && i%3 != 0 {
						healthy.Add(1)
					}
					cancel()
				}
				return nil
			})
			time.Sleep(time.Second)
			before := healthy.Swap(0)
			if test.hangs {
				require.NoError(t, r.Pause(r.busy))
				time.Sleep(2 * time.Second) // until then, a hang looks like a pause
				healthy.Store(0)
			} else {
				require.NoError(t, r.Kill(r.busy))
			}
			time.Sleep(3 * time.Second)
			during := healthy.Load()
			over.Store(true)
			callers.running.Wait()
			require.Greater(t, float64(during)/3, 0.85*float64(before))
		})
	}
}

func TestHeavy_RequestsInGroupsAreNotTakenForStuckCallers(t *testing.T) {
	for _, killed := range []bool{false, true} {
		for _, gap := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 700 * time.Millisecond} {
			if killed && gap > 50*time.Millisecond {
				continue // the first group at a dead master cannot be told from callers in a loop
			}
			withBusyRig(t, fmt.Sprint("killed=", killed, " every ", gap), aCluster, func(t *testing.T, r *busyRig) {
				client, calls := r.connectWith(redis.UniversalOptions{}, nil), new(load)
				begin, end := r.Pause, r.Resume
				if killed {
					begin, end = r.Kill, func(addr string) error { return r.Restart(t.Context(), addr) }
				}
				time.AfterFunc(time.Second, func() { assert.NoError(t, begin(r.busy)) })
				time.AfterFunc(4*time.Second, func() { assert.NoError(t, end(r.busy)) })
				for range 5 * time.Second / gap {
					for range 100 {
						calls.start(10*time.Second, func(ctx context.Context, i int) error { return client.Exists(ctx, harness.KeyOn(i%3, "k")).Err() })
					}
					time.Sleep(gap)
				}
				calls.requireNoFailure(t, "in the outage")
			})
		}
	}
}

func TestRejectedCallNamesTheLimit(t *testing.T) {
	withBusyRig(t, "Waiting", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect(func(o *slotmesh.Options) { o.Limits.Waiting = 5 })
		require.NoError(t, r.Kill(r.busy))
		require.Error(t, client.Get(slotmesh.WithMaxWait(t.Context(), time.Second), "k").Err())
		time.AfterFunc(time.Second, func() { assert.NoError(t, r.Restart(t.Context(), r.busy)) })
		failures := burst(8, 0, getting(client, busyKey)).failures()
		require.Len(t, failures, 3)
		for _, err := range failures {
			harness.RequireOutcome(t, err, slotmesh.ErrCircuitOpen, routing.NotExecuted)
			require.ErrorContains(t, err, "Limits.Waiting is 5")
		}
	})
}

func TestHeavy_LongRefusalIsAnOldOutage(t *testing.T) {
	const deadline = 2 * time.Second
	withReplicas := clustertest.Config{Replicas: 1}
	for name, test := range map[string]struct {
		cfg     clustertest.Config
		refusal string
		after   time.Duration
		givesUp bool
	}{
		"young":                       {aPlainServer, harness.Loading, time.Second / 2, false},
		"loading":                     {aPlainServer, harness.Loading, 3 * time.Second, true},
		"loading starts no failover":  {withReplicas, harness.Loading, 3 * time.Second, true},
		"cluster without replicas":    {aCluster, harness.ClusterDown, 3 * time.Second, true},
		"a replica may be elected":    {withReplicas, harness.ClusterDown, 25 * time.Second, false},
		"none was elected":            {withReplicas, harness.ClusterDown, 31 * time.Second, true},
		"Sentinels may promote":       {aSentinel, harness.Busy, 25 * time.Second, false},
		"only some keys are affected": {aCluster, harness.TryAgain, 3 * time.Second, false},
	} {
		withBusyRig(t, name, test.cfg, func(t *testing.T, r *busyRig) {
			get := getting(r.connectWith(redis.UniversalOptions{}, nil), busyKey)
			refuse := func() *clustertest.ActiveFault {
				return r.Fault(clustertest.Fault{Match: clustertest.Selector{Key: busyKey}, Count: -1, Kind: clustertest.Answer, Reply: "-" + test.refusal + "\r\n"})
			}
			refusing := refuse()
			earlier := r.arrive(10, test.after, deadline, get)
			calls := burst(5, deadline, get)
			require.Len(t, calls.failures(), 5)
			require.ErrorContains(t, calls.failures()[0], test.refusal)
			require.Equal(t, test.givesUp, calls.longest < 260*time.Millisecond, "took %v", calls.longest)

			earlier.running.Wait()
			refusing.Remove()
			time.Sleep(3 * time.Second)
			time.AfterFunc(time.Second, refuse().Remove)
			burst(5, deadline, get).requireNoFailure(t, "in the next refusal, which is young again")
		})
	}
}

func TestHeavy_OldOutageLeavesCallersTheirTime(t *testing.T) {
	const deadline = 3 * time.Second
	type retry = slotmesh.Retry
	for name, test := range map[string]struct {
		cfg     clustertest.Config
		retries int // of go-redis
		retry   retry
		after   time.Duration
		givesUp bool
	}{
		"plain":                   {cfg: aPlainServer, after: 5 * time.Second, givesUp: true},
		"young outage":            {cfg: aPlainServer, after: time.Second},
		"cluster":                 {cfg: aCluster, after: 5 * time.Second, givesUp: true},
		"a replica may take over": {cfg: clustertest.Config{Replicas: 1}, after: 25 * time.Second},
		"no replica took over":    {cfg: clustertest.Config{Replicas: 1}, after: 31 * time.Second, givesUp: true},
		"Sentinels may promote":   {cfg: aSentinel, after: 25 * time.Second},
		"Sentinels did not":       {cfg: aSentinel, after: 31 * time.Second, givesUp: true},
		"switched off":            {cfg: aPlainServer, after: 5 * time.Second, retry: retry{OutageWait: -1}},
		"MaxWait":                 {cfg: aPlainServer, after: 5 * time.Second, retry: retry{MaxWait: time.Second}},
		"few retries":             {cfg: aPlainServer, after: 5 * time.Second, retries: 3, givesUp: true},
		"many retries":            {cfg: aPlainServer, after: 5 * time.Second, retries: 30},
	} {
		withBusyRig(t, name, test.cfg, func(t *testing.T, r *busyRig) {
			o := &redis.UniversalOptions{Addrs: r.Masters(), Dialer: r.Dialer, MaxRetries: test.retries}
			if test.cfg.Sentinels > 0 {
				o.Addrs, o.MasterName = r.Sentinels(), "mymaster"
			}
			client := slotmesh.NewWith(o, func(o *slotmesh.Options) {
				o.Retry = cmp.Or(test.retry, o.Retry)
				o.Limits.Waiting = -1 // among so few random arrivals, a lull can look like stuck callers
			})
			defer client.Close()
			require.NoError(t, client.Ready(t.Context()))
			require.NoError(t, r.Kill(r.busy))
			defer r.arrive(10, test.after, deadline, getting(client, busyKey)).running.Wait()
			kinds := slices.Collect(maps.Values(costlyCalls))
			calls := r.arrive(20, time.Second, deadline, func(ctx context.Context, i int) error { return kinds[i%len(kinds)](ctx, client, i) })
			require.Len(t, calls.failures(), calls.calls)
			for _, err := range calls.failures() {
				require.ErrorIs(t, err, slotmesh.ErrCircuitOpen)
				require.Equal(t, !test.givesUp, errors.Is(err, context.DeadlineExceeded), "%v", err)
			}
			require.Equal(t, test.givesUp, calls.longest <= 250*time.Millisecond, "took %v", calls.longest)
		})
	}
}

func TestWhoWaitsInAnOldOutage(t *testing.T) {
	withBusyRig(t, "no deadlines", aPlainServer, func(t *testing.T, r *busyRig) {
		ctx, options := t.Context(), &redis.Options{Addr: r.busy, Dialer: r.Dialer}
		client, unconnected := slotmesh.NewClient(options), slotmesh.NewClient(options)
		defer client.Close()
		defer unconnected.Close()
		require.NoError(t, client.Ready(ctx))
		require.NoError(t, r.Kill(r.busy))
		last := time.Now()
		failsAfter := func(seconds float64, cmd redis.Cmder) {
			t.Helper()
			require.Error(t, cmd.Err())
			require.InDelta(t, seconds, time.Since(last).Seconds(), 0.2)
			last = time.Now()
		}
		for range 4 {
			failsAfter(4, unconnected.Get(ctx, "k"))
		}
		failsAfter(4, client.Get(ctx, "k"))
		failsAfter(0.25, client.Get(ctx, "k"))
		failsAfter(2, client.Get(slotmesh.WithMaxWait(ctx, 2*time.Second), "k"))
		failsAfter(4, client.BLPop(ctx, time.Minute, "k"))
		require.NoError(t, r.Restart(ctx, r.busy))
		require.NoError(t, client.Set(ctx, "k", 1, 0).Err(), "the brief wait is enough to find the server again")
	})
}
