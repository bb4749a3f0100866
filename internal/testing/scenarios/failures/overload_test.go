//go:build integration

package failures_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	usualDeadline = 250 * time.Millisecond
	capacity      = 2000 // calls per second
)

// Each of these calls has one costly key.
var costlyCalls = map[string]func(ctx context.Context, c *slotmesh.Client, i int) error{
	"GET": func(ctx context.Context, c *slotmesh.Client, _ int) error { return c.Get(ctx, busyKey).Err() },
	"MGET": func(ctx context.Context, c *slotmesh.Client, _ int) error {
		return c.MGet(ctx, busyKey, otherKey).Err()
	},
	"MSET": func(ctx context.Context, c *slotmesh.Client, i int) error {
		return c.MSet(ctx, busyKey, i, otherKey, i).Err()
	},
	"pipeline": func(ctx context.Context, c *slotmesh.Client, _ int) error {
		p := c.Pipeline()
		p.Incr(ctx, busyCounter)
		p.Get(ctx, otherKey)
		_, err := p.Exec(ctx)
		return err
	},
	"mixed": func(ctx context.Context, c *slotmesh.Client, i int) error {
		return c.Process(ctx, []redis.Cmder{
			redis.NewStringCmd(ctx, "get", busyKey), redis.NewIntCmd(ctx, "incr", busyCounter), redis.NewStringCmd(ctx, "lpop", busyKey+"list"),
		}[i%3])
	},
}

// leastServed returns the share of a node's capacity that clients must get in time in a short spike. Each of them sheds load only
// once a fifth of its own replies are late.
func leastServed(clients int) float64 {
	switch {
	case clients > 10:
		return 0.6 // 30 clients get 0.63 to 0.81, by the seed
	case clients > 1:
		return 0.7
	}
	return 0.8
}

// requireServesSpike checks that the node delivers a share of its capacity during a spike, and all calls a second after it.
func (r *busyRig) requireServesSpike(share, factor float64, call loadCall) {
	r.arrive(capacity/2, time.Second, usualDeadline, call).requireNoFailure(r.t, "before the spike")
	length := 3 * time.Second
	if factor > 2 {
		length = 1500 * time.Millisecond // each call takes real time
	}
	spike := r.arrive(factor*capacity, length, usualDeadline, call)
	served := float64(spike.succeeded.Load()) / (capacity * length.Seconds())
	recovery := r.arrive(capacity/2, time.Second, usualDeadline, call)
	r.arrive(capacity/2, time.Second/2, usualDeadline, call).requireNoFailure(r.t, "a second after the spike")
	r.t.Logf("served %.2f of the capacity; %d calls failed in the second after the spike", served, len(recovery.failures()))
	require.GreaterOrEqual(r.t, served, share)
	require.NotEmpty(r.t, spike.failures(), "the node was overloaded")
}

func TestHeavy_OverloadedNodeDeliversItsCapacity(t *testing.T) {
	for _, limit := range []string{"processor", "network"} {
		for _, factor := range []float64{1.2, 2, 10} {
			for _, n := range integration.Size([]int{1}, []int{1, 10}) {
				withBusyRig(t, fmt.Sprint(limit, " x", factor, " clients=", n), aCluster, func(t *testing.T, r *busyRig) {
					if limit == "processor" {
						r.Cost.Store(int64(time.Second / capacity))
					} else {
						require.NoError(t, r.Set(t.Context(), busyKey, strings.Repeat("v", 1000)))
						require.NoError(t, r.Bandwidth(r.busy, capacity*1009))
					}
					var clients []*slotmesh.Client
					for range n {
						clients = append(clients, r.connect())
					}
					others := make(chan *load, 1)
					go func() { others <- r.arrive(50, 3*time.Second, usualDeadline, getting(clients[0], otherKey)) }()
					r.requireServesSpike(leastServed(n), factor, func(ctx context.Context, i int) error { return clients[i%n].Get(ctx, busyKey).Err() })
					other := <-others
					other.requireNoFailure(t, "at another node")
					require.Zero(t, other.longest, "calls to other nodes notice nothing")
				})
			}
		}
	}
}

func TestHeavy_EachKindOfCallIsServedUnderOverload(t *testing.T) {
	for _, test := range []struct {
		call, where string
		cfg         clustertest.Config
		clients     int
	}{
		{"MGET", "cluster", aCluster, 1},
		{"MSET", "TLS", clustertest.Config{TLS: clustertest.ValidCertificate}, 1},
		{"pipeline", "Sentinel", aSentinel, 1},
		{"mixed", "plain", aPlainServer, 10},
		{"GET", "distant", aPlainServer, 10},
		{"GET", "fleet", aPlainServer, 30},
	} {
		withBusyRig(t, test.call+" "+test.where, test.cfg, func(t *testing.T, r *busyRig) {
			r.Cost.Store(int64(time.Second / capacity))
			share := leastServed(test.clients)
			if test.where == "distant" {
				share = 0.6 // most seeds get 0.75 to 0.82, but a rare one gets less than 0.7
				require.NoError(t, r.Latency(r.busy, 10*time.Millisecond))
			}
			var clients []*slotmesh.Client
			for range test.clients {
				clients = append(clients, r.connect())
			}
			r.requireServesSpike(share, 2, func(ctx context.Context, i int) error { return costlyCalls[test.call](ctx, clients[i%len(clients)], i) })
		})
	}
	withBusyRig(t, "misses of the cache", aCluster, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Second / capacity / 2)) // a miss also sends PTTL
		client := r.connect(func(o *slotmesh.Options) { o.Cache = new(routing.CacheOptions) })
		var keys atomic.Int64
		r.requireServesSpike(leastServed(1), 2, func(ctx context.Context, _ int) error { return client.Get(ctx, fmt.Sprint(busyKey, keys.Add(1))).Err() })
	})
}

// The spike is steep, because chance decides whether the window takes a milder one for a delay. It then lets the queue at the node
// grow until the first callers leave, and those who stay can wait for seconds. Package conn tests a mild spike with fixed seeds.
func TestHeavy_OverloadedNodeServesCallersWhoCancel(t *testing.T) {
	withBusyRig(t, "no deadlines", aPlainServer, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Second / capacity))
		client := r.connect()
		patient := make(chan *load, 1)
		go func() { patient <- r.arrive(10, 4*time.Second, 0, getting(client, busyKey)) }()
		r.requireServesSpike(leastServed(1), 2, func(ctx context.Context, _ int) error {
			request, cancel := context.WithCancel(context.Background())
			context.AfterFunc(ctx, cancel)
			return client.Get(request, busyKey).Err()
		})
		job := <-patient
		job.requireNoFailure(t, "among the callers who stay")
		require.Less(t, job.longest, time.Second)
	})
}

// A deploy or an autoscaler starts clients that have never seen the node idle.
func TestHeavy_ClientsThatStartDuringAnOverloadDoNotMakeItWorse(t *testing.T) {
	withBusyRig(t, "rolling deploy", aPlainServer, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Second / capacity))
		var clients [4]atomic.Pointer[slotmesh.Client]
		for i := range clients {
			clients[i].Store(r.connect())
			time.AfterFunc(time.Duration(1+i)*time.Second, func() { clients[i].Store(r.connect()) })
		}
		get := func(ctx context.Context, i int) error { return clients[i%len(clients)].Load().Get(ctx, busyKey).Err() }
		calls := r.arrive(2*capacity, 8*time.Second, usualDeadline, get)
		served := float64(calls.succeeded.Load()) / (8 * capacity)
		calls.running.Wait()
		t.Logf("served %.2f of the capacity", served)
		require.GreaterOrEqual(t, served, leastServed(len(clients)))
	})
}

// A window must not starve on a delay that its calls have not caused.
func TestHeavy_DelayWithoutOverloadDoesNotStarveTheWindow(t *testing.T) {
	for name, delay := range map[string]func(*busyRig){
		"slow neighbour":    func(r *busyRig) { r.Neighbour.Store(true) },
		"longer round trip": func(r *busyRig) { require.NoError(r.t, r.Latency(r.busy, 40*time.Millisecond)) },
	} {
		for _, rate := range []float64{500, 5000} {
			withBusyRig(t, fmt.Sprint(name, " ", rate), aCluster, func(t *testing.T, r *busyRig) {
				get := getting(r.connect(), busyKey)
				r.arrive(rate, 1500*time.Millisecond, usualDeadline, get).requireNoFailure(t, "before the delay")
				delay(r)
				calls := r.arrive(rate, 4*time.Second, usualDeadline, get)
				mayFail := 0
				if r.Neighbour.Load() { // with a few seeds, some calls wait for several long scripts in a row, even without a window
					mayFail = calls.calls / 100
				}
				t.Logf("%d of %d calls failed", len(calls.failures()), calls.calls)
				require.LessOrEqual(t, len(calls.failures()), mayFail)
			})
		}
	}
}

func TestLongRoundTripFailsNoCallThatHasTimeForIt(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		before, after, deadline, hasty time.Duration
		failPercent                    int // at most, while the window grows; defaults to 2
	}{
		"the round trip rises":    {before: ms, after: 152 * ms, deadline: time.Second},
		"it rises even more":      {before: ms, after: 300 * ms, deadline: time.Second, failPercent: 5}, // 0 to 4, by the seed
		"a fifth of time is left": {before: 200 * ms, after: 200 * ms, deadline: 250 * ms},
		"others have no chance":   {before: ms, after: 100 * ms, deadline: 2 * time.Second, hasty: 50 * ms},
	} {
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			require.NoError(t, r.Latency(r.busy, test.before))
			get := getting(r.connect(), busyKey)
			r.arrive(100, 1500*ms, 0, get).requireNoFailure(t, "at the start")
			require.NoError(t, r.Latency(r.busy, test.after))
			var hasty sync.WaitGroup
			defer hasty.Wait()
			if test.hasty > 0 {
				hasty.Go(func() { r.arrive(300, 6*time.Second, test.hasty, get).running.Wait() })
			}
			calls := r.arrive(400, 6*time.Second, test.deadline, get)
			t.Logf("%d of %d calls failed", len(calls.failures()), calls.calls)
			require.LessOrEqual(t, len(calls.failures()), calls.calls*cmp.Or(test.failPercent, 2)/100)
		})
	}
}

func TestSparseWritesNeedTimeForOnlyOneRoundTrip(t *testing.T) {
	withBusyRig(t, "60 ms of 100", aPlainServer, func(t *testing.T, r *busyRig) {
		require.NoError(t, r.Latency(r.busy, 60*time.Millisecond))
		count := counting(r.connect())
		for range 3 {
			time.Sleep(time.Minute)
			burst(1, 100*time.Millisecond, count).requireNoFailure(t, "after an idle time")
		}
	})
}

func TestCallThatWasNotSentSaysSo(t *testing.T) {
	withBusyRig(t, "overload", aCluster, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Second / capacity))
		var log bytes.Buffer
		client := r.connect(func(o *slotmesh.Options) { o.Trace = routing.LogTrace(slog.New(slog.NewTextHandler(&log, nil))) })
		calls := r.arrive(2*capacity, time.Second, usualDeadline, counting(client))
		require.Positive(t, queuedCalls(client))
		unsent, overloaded := 0, r.busy+", which was overloaded"
		for _, err := range calls.failures() {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			if routing.OutcomeOf(err) == routing.NotExecuted {
				require.ErrorContains(t, err, overloaded)
				unsent++
			}
		}
		require.Greater(t, unsent, len(calls.failures())*3/4)
		require.Zero(t, queuedCalls(client))
		require.EqualValues(t, calls.calls-unsent, client.IncrBy(t.Context(), busyCounter, 0).Val(), "exactly the others have run")
		require.NoError(t, client.Close())
		require.Contains(t, log.String(), overloaded)
	})
}

func TestPoolTimeoutEndsTheWaitAtABusyNode(t *testing.T) {
	const poolTimeout = 200 * time.Millisecond
	for name, test := range map[string]struct {
		options  redis.UniversalOptions
		calls    int
		deadline time.Duration
		waits    int // 0 if no call fails
	}{
		"four waits":                         {calls: 1000, waits: 4},
		"no retries":                         {options: redis.UniversalOptions{MaxRetries: -1}, calls: 1000, waits: 1},
		"more retries":                       {options: redis.UniversalOptions{MaxRetries: 9}, calls: 1000, waits: 10},
		"an ample deadline":                  {calls: 1000, deadline: time.Minute},
		"the pool has a place for each call": {options: redis.UniversalOptions{PoolSize: 300}, calls: 300},
	} {
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			r.Cost.Store(int64(4 * time.Millisecond))
			test.options.PoolTimeout, test.options.PoolSize = poolTimeout, max(test.options.PoolSize, 20)
			client := r.connectWith(test.options, func(o *slotmesh.Options) { o.Dialer = r.dial })
			calls := burst(test.calls, test.deadline, counting(client))
			if test.waits == 0 {
				calls.requireNoFailure(t, "in the burst")
				return
			}
			require.NotEmpty(t, calls.failures())
			for _, err := range calls.failures() {
				harness.RequireOutcome(t, err, redis.ErrPoolTimeout, routing.NotExecuted)
			}
			require.InDelta(t, float64(test.waits)*poolTimeout.Seconds()+0.2, calls.longest.Seconds(), 0.2)
			require.Equal(t, calls.succeeded.Load(), client.IncrBy(t.Context(), busyCounter, 0).Val())
		})
	}
}

// The node serves its connections in turns, so each call of another client waits for a whole step of the job.
func TestJobOfAnotherClientLeavesTimeForSmallCalls(t *testing.T) {
	withBusyRig(t, "300 workers", aPlainServer, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(time.Second / capacity))
		work, end := getting(r.connect(), busyKey), time.Now().Add(4*time.Second)
		job := burst(300, 0, func(ctx context.Context, i int) error {
			for time.Now().Before(end) {
				if err := work(ctx, i); err != redis.Nil {
					return err
				}
			}
			return nil
		})
		r.arrive(100, 3*time.Second, 100*time.Millisecond, getting(r.connect(), otherKey)).requireNoFailure(t, "beside the job")
		job.requireNoFailure(t, "in the job")
	})
}

func TestLimitsBoundTheQueuedCalls(t *testing.T) {
	for name, test := range map[string]struct {
		limits    slotmesh.Limits
		low, high int
	}{
		"default":       {slotmesh.Limits{}, 950, 1000},
		"InFlight":      {slotmesh.Limits{InFlight: 100}, 50, 100},
		"InFlightBytes": {slotmesh.Limits{InFlightBytes: 3000}, 50, 100},
		"no window":     {slotmesh.Limits{InFlight: -1}, 0, 0},
	} {
		withBusyRig(t, name, aCluster, func(t *testing.T, r *busyRig) {
			client := r.connect(func(o *slotmesh.Options) { o.Limits = test.limits })
			calls := burst(1000, 0, counting(client))
			queued := queuedCalls(client)
			calls.requireNoFailure(t, "in the burst")
			require.GreaterOrEqual(t, queued, test.low)
			require.LessOrEqual(t, queued, test.high)
		})
	}
}

func TestHeavy_QueuedCallsFollowAFailover(t *testing.T) {
	for name, cfg := range map[string]clustertest.Config{"cluster": {Replicas: 1}, "Sentinel": aSentinel} {
		for outage, begin := range map[string]func(*clustertest.Cluster, string) error{
			"killed": (*clustertest.Cluster).Kill, "paused": (*clustertest.Cluster).Pause,
		} {
			withBusyRig(t, name+" "+outage, cfg, func(t *testing.T, r *busyRig) {
				r.Cost.Store(int64(time.Millisecond))
				client := r.connect()
				calls := burst(5000, 10*time.Second, counting(client))
				queued := queuedCalls(client)
				require.NoError(t, begin(r.Cluster, r.busy))
				require.NoError(t, r.Promote(t.Context(), r.Replicas(r.busy)[0]))
				require.Equal(t, calls.calls-queued, len(calls.failures()), "only the calls that were sent fail")
				require.Greater(t, queued, 4900)
				require.EqualValues(t, queued, client.IncrBy(t.Context(), busyCounter, 0).Val())
			})
		}
	}
}

func TestQueuedWriteEndsWithThoseThatWereSentToAHungNode(t *testing.T) {
	withBusyRig(t, "no deadline", aPlainServer, func(t *testing.T, r *busyRig) {
		client := r.connect()
		require.NoError(t, r.Pause(r.busy))
		calls := burst(100, 0, counting(client))
		require.Len(t, calls.failures(), 100)
		require.InDelta(t, 5, calls.longest.Seconds(), 0.1)
	})
}

func TestBurstHarmsNobody(t *testing.T) {
	withBusyRig(t, "slow reads run once", aCluster, func(t *testing.T, r *busyRig) {
		r.Cost.Store(int64(2 * time.Millisecond))
		client := r.connect(func(o *slotmesh.Options) {
			o.Trace = &routing.Trace{Suspect: func(routing.NodeChange) { t.Error("a node that delivers replies became suspect") }}
		})
		burst(1500, 0, getting(client, busyKey)).requireNoFailure(t, "in the burst")
		require.EqualValues(t, 1500, r.Ran.Load())
	})
	withBusyRig(t, "a distant node needs one round trip", aCluster, func(t *testing.T, r *busyRig) {
		require.NoError(t, r.Latency(r.busy, 40*time.Millisecond))
		get := getting(r.connect(), busyKey)
		r.arrive(20, 3*time.Second, time.Second, get).requireNoFailure(t, "before the burst")
		burst(200, 50*time.Millisecond, get).requireNoFailure(t, "in the burst")
	})
	withBusyRig(t, "few replies pile up", aCluster, func(t *testing.T, r *busyRig) {
		const size = 10_000
		require.NoError(t, r.Set(t.Context(), busyKey, strings.Repeat("v", size)))
		require.NoError(t, r.Bandwidth(r.busy, 125_000_000))
		client := r.connect()
		r.arrive(10_000, time.Second, 0, getting(client, harness.KeyOn(0, "small"))).requireNoFailure(t, "before the burst")
		burst(3000, 0, getting(client, harness.KeyOn(0, "small"))).requireNoFailure(t, "in a burst of small reads")
		var read atomic.Int64
		burst(5000, 0, func(ctx context.Context, _ int) error {
			err := client.Get(ctx, busyKey).Err()
			if piled := (r.Ran.Load() - read.Add(1)) * size; piled > 6<<20 {
				return fmt.Errorf("the node holds %d bytes of replies", piled)
			}
			return err
		}).requireNoFailure(t, "in the burst")
	})
	for _, command := range []string{"strlen", "incr"} {
		withBusyRig(t, "small calls pass a pipeline of "+command, aCluster, func(t *testing.T, r *busyRig) {
			longKey, client := harness.KeyOn(0, strings.Repeat("k", 1000)), r.connect()
			time.AfterFunc(time.Second, r.Hold(clustertest.Selector{Key: longKey}).Release)
			long := burst(1, 0, func(ctx context.Context, _ int) error {
				p := client.Pipeline()
				for range 100 {
					p.Do(ctx, command, longKey)
				}
				_, err := p.Exec(ctx)
				return err
			})
			small := r.arrive(100, time.Second/2, 20*time.Millisecond, func(ctx context.Context, _ int) error { return client.Do(ctx, command, busyKey).Err() })
			long.requireNoFailure(t, "in the pipeline")
			small.requireNoFailure(t, "beside the pipeline")
			require.GreaterOrEqual(t, long.longest, time.Second/2)
		})
	}
}

func TestIdlenessCostsADistantRequestNoRoundTrip(t *testing.T) {
	withBusyRig(t, "70 ms", aPlainServer, func(t *testing.T, r *busyRig) {
		const roundTrip = 70 * time.Millisecond
		require.NoError(t, r.Latency(r.busy, roundTrip))
		count := counting(r.connect())
		burst(1, 0, count).requireNoFailure(t, "at first")
		for _, test := range []struct {
			idle, deadline, takes time.Duration
		}{
			{50 * time.Second, 0, roundTrip},
			{2 * time.Minute, 3 * roundTrip, roundTrip},
			{2 * time.Minute, time.Second, 2 * roundTrip}, // a gateway may have forgotten the connection, and there is time to ask
		} {
			time.Sleep(test.idle)
			call := burst(1, test.deadline, count)
			call.requireNoFailure(t, "after an idle time")
			require.Equal(t, test.takes, call.longest)
		}
	})
}
