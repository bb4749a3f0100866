package failures_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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

// In each case about one reply in 15 is late, whatever the client does. A client that took this for an overload would send ever less.
func TestFewLateRepliesAreNoOverload(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		name          string
		before, after func(*busyRig)
		deadline      time.Duration
	}{
		{"distant", func(r *busyRig) { r.jitter(70*ms, 101*ms) }, func(*busyRig) {}, 100 * ms},
		{"distant after a near start", func(*busyRig) {}, func(r *busyRig) { r.jitter(70*ms, 101*ms) }, 100 * ms},
		{"slow neighbour", func(*busyRig) {}, func(r *busyRig) { r.Neighbour.Store(true) }, 125 * ms},
	} {
		withBusyRig(t, test.name, aPlainServer, func(t *testing.T, r *busyRig) {
			test.before(r)
			get := getting(r.connect(), busyKey)
			r.arrive(400, time.Second, 0, get).requireNoFailure(t, "without deadlines")
			test.after(r)
			calls := r.arrive(400, 8*time.Second, test.deadline, get)
			served := 1 - float64(len(calls.failures()))/float64(calls.calls)
			t.Logf("served %.2f of the calls", served)
			require.GreaterOrEqual(t, served, 0.8)
			require.Less(t, served, 1.0, "some replies are late")
		})
	}
}
