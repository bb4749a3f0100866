//go:build integration

package client_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// failFirst kills the first master, and waits until the client has noticed the failure.
func failFirst(c *harness.Cluster, client *slotmesh.Client, events *harness.Events) {
	c.T.Helper()
	require.NoError(c.T, c.Kill(c.Masters()[0]))
	require.Error(c.T, client.Get(c.Within(10*time.Second), harness.KeyOn(0, "missing")).Err())
	require.NotEmpty(c.T, events.Of(harness.Down, harness.Suspect))
}

// startIncrements starts n calls that increment the same key on the first node.
func startIncrements(client *slotmesh.Client, n int, deadline time.Duration) (errs chan error, wait func()) {
	errs = make(chan error, n)
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), deadline)
			defer cancel()
			errs <- client.Incr(ctx, harness.KeyOn(0, "n")).Err()
		})
	}
	return errs, all.Wait
}

// If more than 16 callers wait for a node that is down and no other calls come, most of them are rejected.
func TestStuckCallersAreFreed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for callers, most := range map[int]int{3: 3, 8: 8, 16: 16, 30: 4, 100: 4, 1000: 4} {
			client, events := c.WatchConnected(harness.RetryForever)
			failFirst(c, client, events)
			time.Sleep(3 * time.Second) // so that the callers do not seem to have come one by one
			errs, wait := startIncrements(client, callers, time.Second)
			time.Sleep(400 * time.Millisecond)
			synctest.Wait()
			waiting := client.Stats().Waiting
			c.T.Logf("of %d callers %d wait", callers, waiting)
			require.LessOrEqual(c.T, waiting, int64(most))
			require.GreaterOrEqual(c.T, waiting, int64(min(callers, 4)))
			require.EqualValues(c.T, int64(callers)-waiting, len(errs), "the others are rejected")
			wait()
			close(errs)
			for err := range errs {
				harness.RequireOutcome(c.T, err, routing.ErrCircuitOpen, routing.NotExecuted)
				require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
			}
			require.Zero(c.T, client.Stats().Waiting)
			require.NoError(c.T, client.Close())
			require.NoError(c.T, c.Restart(c.Context(), c.Masters()[0]))
		}
		require.Equal(c.T, "", c.Value(harness.KeyOn(0, "n")), "nothing ran")
	})
}

func TestWaitingCallsAreLimited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for limit, want := range map[int]int64{5: 5, 40: 40, -1: 200} {
			client, events := c.WatchConnected(harness.RetryForever, func(o *slotmesh.Options) { o.Limits.Waiting = limit })
			failFirst(c, client, events)
			_, wait := startIncrements(client, 200, time.Second)
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			waiting := client.Stats().Waiting
			require.LessOrEqual(c.T, waiting, want, "limit %d", limit)
			if limit < 0 {
				require.Equal(c.T, want, waiting, "without a limit all wait")
			}
			wait()
			require.NoError(c.T, c.Restart(c.Context(), c.Masters()[0]))
		}
	})
}

func TestSuspectNodeRejectsNoCall(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const callers = 1000
		client, events := c.WatchConnected(harness.RetryForever)
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		first, waitFirst := startIncrements(client, 1, time.Minute)
		time.Sleep(halfASecond)
		require.Len(c.T, events.Of(harness.Suspect), 1)
		errs, wait := startIncrements(client, callers, time.Minute)
		time.Sleep(halfASecond)
		require.EqualValues(c.T, callers, client.Stats().Waiting)
		require.Empty(c.T, errs)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		wait()
		waitFirst()
		require.NoError(c.T, <-first)
		close(errs)
		for err := range errs {
			require.NoError(c.T, err)
		}
		require.Equal(c.T, fmt.Sprint(callers+1), c.Value(harness.KeyOn(0, "n")))

		client, events = c.Watch(harness.RetryForever, func(o *slotmesh.Options) { o.Limits.Waiting = 100 })
		require.NoError(c.T, client.Get(c.Context(), harness.KeyOn(0, "n")).Err())
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		_, waitFirst = startIncrements(client, 1, time.Minute)
		time.Sleep(halfASecond)
		require.Len(c.T, events.Of(harness.Suspect), 1)
		errs, wait = startIncrements(client, callers, time.Minute)
		time.Sleep(halfASecond)
		require.EqualValues(c.T, 100, client.Stats().Waiting, "no more than Limits.Waiting wait")
		require.Len(c.T, errs, callers-100)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		wait()
		waitFirst()
		require.Equal(c.T, fmt.Sprint(callers+1+1+100), c.Value(harness.KeyOn(0, "n")))
	})
}

// Limits.InFlight caps the number of unanswered requests on a connection. A request counts towards this limit until
// the node answers it, even if its caller has already given up.
func TestRequestsInFlightAreLimited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const limit, key = 4, "limited"
		client, events := c.WatchConnected(harness.RetryForever, harness.NoWriteGrace, func(o *slotmesh.Options) { o.Limits.InFlight = limit })
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		for i := range 3 * limit {
			ctx, cancel := context.WithTimeout(c.T.Context(), 10*time.Millisecond)
			err := client.Incr(ctx, harness.KeyOn(0, key)).Err()
			cancel()
			require.ErrorIs(c.T, err, context.DeadlineExceeded)
			require.Equal(c.T, i >= limit, slotmesh.SafeToRetry(err), "call %d: %v", i+1, err)
		}
		require.Len(c.T, c.Network.Written(key), limit)
		require.Empty(c.T, events.Of(harness.Suspect), "a full connection says nothing about the node")
		last := make(chan int64, 1)
		go func() { last <- client.Incr(c.T.Context(), harness.KeyOn(0, key)).Val() }()
		synctest.Wait()
		require.Len(c.T, c.Network.Written(key), limit)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		require.EqualValues(c.T, limit+1, <-last, "only the requests that were written have run")
	})
}

func TestBytesInFlightAreLimited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const limit = 100_000
		large := string(make([]byte, limit/4))
		client, _ := c.WatchConnected(harness.RetryForever, func(o *slotmesh.Options) { o.Limits.InFlightBytes = limit })
		require.NoError(c.T, c.Pause(c.Masters()[0]))
		var safe []bool
		for range 6 {
			ctx, cancel := context.WithTimeout(c.T.Context(), 10*time.Millisecond)
			err := client.Append(ctx, harness.KeyOn(0, "bytes"), large).Err()
			cancel()
			require.ErrorIs(c.T, err, context.DeadlineExceeded)
			safe = append(safe, slotmesh.SafeToRetry(err))
		}
		require.Equal(c.T, []bool{false, false, false, true, true, true}, safe)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		time.Sleep(time.Second)
		require.Len(c.T, c.Value(harness.KeyOn(0, "bytes")), 3*len(large))
		huge := string(make([]byte, 3*limit))
		require.NoError(c.T, client.Set(c.T.Context(), harness.KeyOn(0, "bytes"), huge, 0).Err(), "a single request may be larger")
		require.Len(c.T, c.Value(harness.KeyOn(0, "bytes")), len(huge))
	})
}

func TestOrderIsKeptUnderTightLimits(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const callers, pipelines, each = 20, 5, 10
		c.SetLatency(roundTrip)
		client, _ := c.Watch(harness.RetryForever, func(o *slotmesh.Options) { o.Limits.InFlight, o.Limits.InFlightBytes = 2, 2000 })
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() {
				list := harness.KeyOn(i%3, fmt.Sprint("list", i))
				for n := range pipelines {
					_, err := client.Pipelined(c.T.Context(), func(p redis.Pipeliner) error {
						for j := range each {
							p.RPush(c.T.Context(), list, n*each+j)
						}
						return nil
					})
					if err != nil {
						c.T.Errorf("caller %d: %v", i, err)
					}
				}
			})
		}
		all.Wait()
		var want []string
		for n := range pipelines * each {
			want = append(want, fmt.Sprint(n))
		}
		for i := range callers {
			got, err := client.LRange(c.T.Context(), harness.KeyOn(i%3, fmt.Sprint("list", i)), 0, -1).Result()
			require.NoError(c.T, err)
			require.Equal(c.T, want, got)
		}
		met := false
		for _, r := range c.Events.TakeRetries() {
			met = met || r.Fault == routing.FaultInFlightLimit
		}
		require.True(c.T, met, "the limits were met")
	})
}

// By default, up to 16 callers may wait for a failed node. So if a program has few callers, all of them can get stuck.
// A low Limits.Waiting keeps some callers free to use the other nodes.
func TestLowWaitingLimitKeepsFewCallersWorking(t *testing.T) {
	const callers = 8
	for limit, waiting := range map[int]int64{0: callers, 2: 2} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.SetLatency(roundTrip)
			client, events := c.WatchConnected(func(o *slotmesh.Options) {
				o.Limits.Waiting = limit
				o.Retry.OutageWait = -1 // it would free the callers too
			})
			failFirst(c, client, events)
			ctx := c.Within(200 * roundTrip)
			for range callers {
				c.Callers.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						client.Incr(ctx, harness.KeyOn(i%3, "n"))
					}
				})
			}
			time.Sleep(100 * roundTrip)
			synctest.Wait()
			require.Equal(c.T, waiting, client.Stats().Waiting, "limit %d", limit)
			require.Equal(c.T, waiting < callers, c.Value(harness.KeyOn(1, "n")) != "", "limit %d: the healthy nodes get calls", limit)
		})
	}
}
