//go:build integration

package failures_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

// No matter when a call is cancelled, it returns soon and reports correctly whether its command ran. All
// other calls get the right replies.
func TestOutcomesAreTrueWheneverCallsAreCancelled(t *testing.T) {
	harness.Config{Client: harness.NoWriteGrace}.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		for i, addr := range c.Masters() {
			require.NoError(c.T, c.Faults.Latency(addr, time.Duration(5*i)*time.Millisecond))
		}
		r := &randomCalls{Cluster: c, longest: 30 * time.Millisecond, late: 10 * time.Millisecond}
		r.start(50, 40)
		for range 20 { // pause and resume the node repeatedly, so that calls are cancelled in each of its states
			time.Sleep(30 * time.Millisecond)
			pause(c, 0)
			time.Sleep(30 * time.Millisecond)
			resume(c, 0)
		}
		r.finish()
	})
}

// Unlike the test in virtual time, this test uses sockets and real time. Events that happen at about the same time can
// therefore occur in any order.
func TestOutcomesAreTrueWheneverCallsAreCancelledOverTCP(t *testing.T) {
	integration.Require(t) // has a bound on real time
	direct := harness.Config{Client: func(o *slotmesh.Options) { o.Dialer, o.WriteGrace = nil, -1 }}
	direct.Sockets(t, func(c *harness.Cluster) {
		c.Fill()
		r := &randomCalls{Cluster: c, longest: time.Millisecond, late: harness.Timeout / 6}
		r.start(32, 150)
		// On a busy machine, few calls finish within a millisecond. Double the timeouts until enough calls have
		// succeeded.
		for r.Callers.Wait(); r.done.Load() < 50 && r.longest < time.Second; r.Callers.Wait() {
			r.longest *= 2
			r.start(32, 20)
		}
		r.finish()
	})
}

// randomCalls runs concurrent calls with short random timeouts.
type randomCalls struct {
	*harness.Cluster
	longest       time.Duration // maximum time until a context ends
	late          time.Duration // maximum time between the end of a context and the return of its call
	done, unknown atomic.Int64  // number of INCRs with the outcome Done, and with the outcome Unknown
}

// start starts callers. Each of them makes the given number of calls.
func (r *randomCalls) start(callers, calls int) {
	seed := testseed.First(r.T)
	for i := range callers {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		r.Callers.Go(func() {
			for range calls {
				r.read(random)
				r.incr(random)
			}
		})
	}
}

// finish waits for the callers, and compares the values on the nodes with the results of the calls.
func (r *randomCalls) finish() {
	r.Callers.Wait()
	n := int64(0)
	for i := range r.Masters() {
		value, err := r.Client.Get(r.T.Context(), harness.KeyOn(i, "n")).Int64()
		require.NoError(r.T, err)
		n += value
	}
	done, unknown := r.done.Load(), r.unknown.Load()
	r.T.Logf("INCR: %d done, %d unknown; %d is the sum", done, unknown, n)
	require.GreaterOrEqual(r.T, n, done)
	require.LessOrEqual(r.T, n, done+unknown)
	require.NotZero(r.T, done)
	require.NotZero(r.T, unknown)
}

// within makes a call whose context ends soon, and checks that the call returns when the context ends.
func (r *randomCalls) within(random *rand.Rand, call func(ctx context.Context) error) error {
	limit := time.Duration(random.Int64N(int64(r.longest)))
	ctx, cancel := context.WithTimeout(r.T.Context(), limit)
	defer cancel()
	start := time.Now()
	err := call(ctx)
	if late := time.Since(start) - limit; late > r.late {
		r.T.Errorf("%v too late: %v", late, err)
	}
	return err
}
func (r *randomCalls) read(random *rand.Rand) {
	err := r.within(random, func(ctx context.Context) error {
		return r.Read(ctx, random.IntN(3), random.IntN(harness.KeysFilled))
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		r.T.Error(err)
	}
}

func (r *randomCalls) incr(random *rand.Rand) {
	err := r.within(random, func(ctx context.Context) error {
		return r.Client.Incr(ctx, harness.KeyOn(random.IntN(3), "n")).Err()
	})
	var failed *slotmesh.Error
	switch {
	case err == nil:
		r.done.Add(1)
	case !errors.As(err, &failed) || !errors.Is(err, context.DeadlineExceeded):
		r.T.Error(err)
	case failed.Outcome == routing.Unknown:
		r.unknown.Add(1)
	}
}
