//go:build integration

package failures_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

// jitter draws a new round trip every 20 ms, until the test ends.
func (r *busyRig) jitter(least, most time.Duration) {
	random := rand.New(rand.NewPCG(r.seed, 7))
	go func() {
		for ; r.t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			_ = r.Latency(r.busy, least+time.Duration(random.Int64N(int64(most-least)))) // fails only after the test
		}
	}()
	r.t.Cleanup(func() { time.Sleep(time.Second) })
}

// stall blocks the node for the duration d once in each period, as a fork or a slow command does, until the test ends.
func (r *busyRig) stall(d, period time.Duration) {
	go func() {
		for ; r.t.Context().Err() == nil; time.Sleep(period - d) {
			r.Work(r.t.Context(), d)
		}
	}()
	r.t.Cleanup(func() { time.Sleep(period) })
}

// servedInTime returns the share of the calls that meet their deadline, after `event` has begun.
func (r *busyRig) servedInTime(client *slotmesh.Client, deadline time.Duration, event func(*busyRig)) float64 {
	get := getting(client, busyKey)
	r.arrive(400, time.Second, 0, get).requireNoFailure(r.t, "without deadlines")
	event(r)
	calls := r.arrive(400, 8*time.Second, deadline, get)
	served := 1 - float64(len(calls.failures()))/float64(calls.calls)
	r.t.Logf("served %.3f of the calls", served)
	return served
}

func withoutWindow(o *slotmesh.Options) { o.Limits.InFlight = -1 }

// In each case about one reply in 15 is late, whatever the client does. A client that took this for an overload would send ever less.
func TestFewLateRepliesAreNoOverload(t *testing.T) {
	const ms = time.Millisecond
	nothing, distant := func(*busyRig) {}, func(r *busyRig) { r.jitter(70*ms, 101*ms) }
	for _, test := range []struct {
		name          string
		before, after func(*busyRig)
	}{
		{"distant", distant, nothing},
		{"distant after a near start", nothing, distant},
	} {
		withBusyRig(t, test.name, aPlainServer, func(t *testing.T, r *busyRig) {
			test.before(r)
			served := r.servedInTime(r.connect(), 100*ms, test.after)
			require.GreaterOrEqual(t, served, 0.8)
			require.Less(t, served, 1.0, "some replies are late")
		})
	}
}

// A call must fail only if it begins so early in a stall that no reply can arrive before its deadline.
func TestOrdinaryStallsAreNoOverload(t *testing.T) {
	const ms, deadline = time.Millisecond, 100 * time.Millisecond
	for _, test := range []struct{ stall, period, roundTrip time.Duration }{
		{50 * ms, 200 * ms, ms}, {125 * ms, 500 * ms, ms}, {300 * ms, time.Second, ms},
		{50 * ms, 200 * ms, 20 * ms}, {100 * ms, 250 * ms, 20 * ms},
	} {
		name := fmt.Sprintf("%v of %v, %v away", test.stall, test.period, test.roundTrip)
		withBusyRig(t, name, aPlainServer, func(t *testing.T, r *busyRig) {
			require.NoError(t, r.Latency(r.busy, test.roundTrip))
			served := r.servedInTime(r.connect(), deadline, func(r *busyRig) { r.stall(test.stall, test.period) })
			possible := 1 - float64(max(0, test.stall+test.roundTrip-deadline))/float64(test.period)
			require.InDelta(t, possible, served, 0.04) // chance decides how many calls begin in a stall
		})
	}
}

// Beside slow commands that run back to back, a deadline of 125 ms makes the window collapse with some seeds: see package window.
// Both remedies of the manual must work with every seed.
func TestRemediesForAFalseOverload(t *testing.T) {
	neighbour := func(r *busyRig) { r.Neighbour.Store(true) }
	withBusyRig(t, "no window", aPlainServer, func(t *testing.T, r *busyRig) {
		require.GreaterOrEqual(t, r.servedInTime(r.connect(withoutWindow), 125*time.Millisecond, neighbour), 0.85)
	})
	withBusyRig(t, "longer deadline", aPlainServer, func(t *testing.T, r *busyRig) {
		require.GreaterOrEqual(t, r.servedInTime(r.connect(), 250*time.Millisecond, neighbour), 0.99)
	})
}
