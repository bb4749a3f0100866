//go:build integration

package failures_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

var manyPoppers = integration.Size(99, 999)

// Without WriteGrace, a call returns exactly when its context ends, no matter what it is waiting for. Its error tells
// whether the command may have run. All other calls succeed.
func TestSized_ContextEndsACallInAnyState(t *testing.T) {
	integration.Require(t) // slow
	for name, st := range states {
		t.Run(name+", cancelled", func(t *testing.T) {
			st.test(t, context.Canceled, func(ctx context.Context) context.Context {
				ctx, cancel := context.WithCancel(ctx)
				time.AfterFunc(time.Second-1, cancel) // before a pop begins its second step
				return ctx
			})
		})
		if st.slowRetries {
			// Skip the deadline test for this state. A deadline never interrupts a backoff, because the client does
			// not start a backoff that would last beyond the deadline.
			continue
		}
		t.Run(name+", deadline", func(t *testing.T) {
			st.test(t, context.DeadlineExceeded, func(ctx context.Context) context.Context {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				time.AfterFunc(time.Minute, cancel)
				return ctx
			})
		})
	}
}

// test starts a call and waits until it is in the state st. One second later, it ends the call's context.
func (st *state) test(t *testing.T, cause error, limit func(context.Context) context.Context) {
	t.Helper()
	cfg := harness.Config{Client: func(o *slotmesh.Options) {
		harness.NoWriteGrace(o)
		if st.slowRetries {
			o.Retry.MinBackoff, o.Retry.MaxBackoff = time.Minute, time.Minute
		}
	}}
	cfg.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		if !st.cold {
			c.OpenConnections(c.Client)
		}
		run(c, st.before)
		got, start := make(chan []error, 1), time.Now()
		ctx := limit(c.T.Context())
		go func() { got <- st.call(ctx, c) }()
		synctest.Wait()
		run(c, st.after)
		time.Sleep(time.Second - 2)
		synctest.Wait()
		require.Empty(c.T, got, "the call is in the state")

		errs := <-got
		require.InDelta(c.T, time.Second, time.Since(start), 1, "it returns when its context ends")
		for _, err := range errs {
			harness.RequireOutcome(c.T, err, cause, st.want)
		}
		time.Sleep(time.Second)
		run(c, st.end)
		c.Callers.Wait()
		run(c, st.check)
	})
}

// run calls f unless it is nil, and waits until all goroutines are blocked.
func run(c *harness.Cluster, f func(c *harness.Cluster)) {
	c.T.Helper()
	if f != nil {
		f(c)
	}
	synctest.Wait()
}
