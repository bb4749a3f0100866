//go:build integration

package client_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// suspectAfter is how long it takes the client to mark a silent node as suspect. The client waits 100 ms for a reply,
// then sends a probe and waits another 300 ms.
const suspectAfter = 400 * time.Millisecond

// watchPaused pauses the first node and starts one call, which blocks on that node.
// It returns the client, its events, and a channel that receives the result of the call.
func watchPaused(c *harness.Cluster, change ...func(*slotmesh.Options)) (client *slotmesh.Client, events *harness.Events, first chan error) {
	c.T.Helper()
	client, events = c.WatchConnected(append(change, harness.RetryForever)...)
	require.NoError(c.T, c.Pause(c.Masters()[0]))
	first = make(chan error, 1)
	go func() { first <- client.Incr(c.T.Context(), harness.KeyOn(0, "first")).Err() }()
	synctest.Wait()
	return client, events, first
}

func TestNodeIsSuspectAfter400Milliseconds(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		addr := c.Masters()[0]
		for i, lasts := range []time.Duration{suspectAfter - 1, suspectAfter + 1, time.Minute} {
			client, events, first := watchPaused(c, harness.NoReadTimeout)
			start := time.Now()
			time.Sleep(lasts)
			synctest.Wait()
			if i == 0 {
				require.Empty(c.T, events.Of(harness.Suspect))
			} else {
				suspicions := events.Of(harness.Suspect)
				require.Len(c.T, suspicions, 1)
				require.Equal(c.T, addr, suspicions[0].Addr)
				require.Equal(c.T, start.Add(suspectAfter), suspicions[0].At)
			}
			require.NoError(c.T, c.Resume(addr))
			require.NoError(c.T, <-first)
			require.NoError(c.T, client.Exists(c.T.Context(), harness.KeyOn(0, "n")).Err())
			time.Sleep(time.Minute)
			require.Len(c.T, events.Of(harness.Suspect), min(i, 1))
			require.Len(c.T, events.Of(harness.Up), min(i, 1))
			require.Equal(c.T, fmt.Sprint(i+1), c.Value(harness.KeyOn(0, "first")))
		}
	})
}

func TestCommandsInFlightSurviveSuspicion(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client, events, first := watchPaused(c)
		time.Sleep(3 * time.Second) // shorter than the read timeout
		require.Len(c.T, events.Of(harness.Suspect), 1)
		require.Empty(c.T, first)
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		synctest.Wait()
		require.Len(c.T, first, 1, "the reply arrives at once")
		require.NoError(c.T, <-first)
		require.Equal(c.T, "1", c.Value(harness.KeyOn(0, "first")))
		requireNoFaults(c.T, client)
	})
}

func TestUnwrittenCommandsLeaveTheConnectionOfASuspectNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		release := c.Network.HoldLargeWrites()
		client, events, first := watchPaused(c, harness.NoReadTimeout)
		large := make(chan error, 1)
		go func() { large <- client.Set(c.T.Context(), harness.KeyOn(0, "large"), harness.LargeValue, 0).Err() }()
		synctest.Wait()
		short, results := make(chan error, 1), make(chan error, 1)
		go func() { short <- client.Incr(c.Within(300*time.Millisecond), harness.KeyOn(0, "behind")).Err() }()
		go func() { results <- client.Incr(c.T.Context(), harness.KeyOn(0, "behind")).Err() }()
		time.Sleep(2 * time.Second)
		require.Len(c.T, events.Of(harness.Suspect), 1)
		require.True(c.T, slotmesh.SafeToRetry(<-short))
		require.Empty(c.T, results)
		require.EqualValues(c.T, 1, client.Stats().Waiting, "it no longer waits behind the large value")
		require.Empty(c.T, c.Network.Written("behind"))
		release()
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		require.NoError(c.T, <-results)
		require.NoError(c.T, <-first)
		require.NoError(c.T, <-large, "the write that has begun goes on")
		require.Equal(c.T, "1", c.Value(harness.KeyOn(0, "behind")))
	})
}

func TestNewCallsWaitUnsentForASuspectNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const callers = 50
		client, events, first := watchPaused(c)
		time.Sleep(halfASecond)
		require.Len(c.T, events.Of(harness.Suspect), 1)
		ended := make(chan error, callers)
		for range callers {
			go func() { ended <- client.Incr(c.Within(halfASecond), harness.KeyOn(0, "new")).Err() }()
		}
		last := make(chan error, 1)
		go func() { last <- client.Incr(c.T.Context(), harness.KeyOn(0, "new")).Err() }()
		start := time.Now()
		for range callers {
			harness.RequireOutcome(c.T, <-ended, routing.ErrCircuitOpen, routing.NotExecuted)
		}
		require.Equal(c.T, halfASecond, time.Since(start), "they end with their deadlines")
		require.Empty(c.T, c.Network.Written("new"))
		for _, r := range c.Events.TakeRetries() {
			require.Equal(c.T, routing.FaultNodeDown, r.Fault)
		}
		require.NoError(c.T, c.Resume(c.Masters()[0]))
		start = time.Now()
		require.NoError(c.T, <-last)
		require.NoError(c.T, <-first)
		require.Zero(c.T, time.Since(start), "it is sent at once")
		require.Equal(c.T, "1", c.Value(harness.KeyOn(0, "new")))
	})
}

func TestAnyReplyToAProbeShowsThatANodeIsUp(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		addr := c.Masters()[0]
		for _, reply := range []string{
			"-" + harness.Busy + "\r\n", "-" + harness.Loading + "\r\n", "-MASTERDOWN Link with MASTER is down\r\n", "-NOPERM no\r\n", "+hello\r\n",
		} {
			client, events := c.Watch(harness.NoReadTimeout)
			require.NoError(c.T, client.Exists(c.T.Context(), harness.KeyOn(0, "n")).Err())
			held := c.Faults.Hold(clustertest.Selector{Addr: addr, Command: "incr"})
			pings := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: addr, Command: "ping"}, Count: -1, Kind: clustertest.Answer, Reply: reply})
			first := make(chan error, 1)
			go func() { first <- client.Incr(c.T.Context(), harness.KeyOn(0, "held")).Err() }()
			time.Sleep(10 * time.Second)
			require.Positive(c.T, pings.Hits())
			require.Empty(c.T, events.Of(harness.Suspect), reply)
			require.Empty(c.T, events.Of(harness.BreakerOpened), reply)
			require.NoError(c.T, client.Exists(c.Within(time.Second), harness.KeyOn(0, "n")).Err(), "other commands go over another connection")
			held.Release()
			require.NoError(c.T, <-first)
			pings.Remove()
		}
	})
}

func TestReplyToACommandShowsThatANodeIsUp(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		addr := c.Masters()[0]
		client, events := c.Watch(harness.NoReadTimeout)
		require.NoError(c.T, client.Exists(c.T.Context(), harness.KeyOn(0, "n")).Err())
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: addr, Command: "ping"}, Count: -1, Kind: clustertest.Drop})
		held := c.Faults.Hold(clustertest.Selector{Addr: addr, Command: "incr"})
		first := make(chan error, 1)
		go func() { first <- client.Incr(c.T.Context(), harness.KeyOn(0, "held")).Err() }()
		time.Sleep(halfASecond)
		require.Len(c.T, events.Of(harness.Suspect), 1)
		second := make(chan error, 1)
		go func() { second <- client.Incr(c.T.Context(), harness.KeyOn(0, "held")).Err() }()
		time.Sleep(halfASecond)
		require.Empty(c.T, second)
		held.Release()
		released := time.Now()
		require.NoError(c.T, <-first)
		require.NoError(c.T, <-second)
		require.Zero(c.T, time.Since(released))
		require.Equal(c.T, released, events.Of(harness.Up)[0].At, "although no probe is answered")

		events.Forget()
		require.NoError(c.T, c.Faults.Latency(addr, 150*time.Millisecond))
		for range 20 {
			require.NoError(c.T, client.Incr(c.T.Context(), harness.KeyOn(0, "held")).Err())
		}
		require.Empty(c.T, events.Of(harness.Suspect), "each reply was late but came")
	})
}

func TestSuspectAfterIsObeyed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for after, want := range map[time.Duration]time.Duration{-1: 0, 50 * time.Millisecond: 150 * time.Millisecond, 2 * time.Second: 2100 * time.Millisecond} {
			_, events, first := watchPaused(c, harness.NoReadTimeout, func(o *slotmesh.Options) { o.Breaker.SuspectAfter = after })
			start := time.Now()
			time.Sleep(time.Minute)
			seen := events.Of(harness.Suspect)
			require.NoError(c.T, c.Resume(c.Masters()[0]))
			require.NoError(c.T, <-first)
			if want == 0 {
				require.Empty(c.T, seen)
				continue
			}
			require.Len(c.T, seen, 1)
			require.Equal(c.T, want, seen[0].At.Sub(start))
		}
	})
}
