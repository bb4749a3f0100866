//go:build integration

package failures_test

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// patience is how long a call waits before its context ends.
const patience = 100 * time.Millisecond

// endByContext checks that a call returns when its context ends. It tests both a cancellation and a deadline.
//
// The cancellation happens as soon as waits() returns true. If `waits` is nil, it happens after a fixed delay.
func endByContext(c *harness.Cluster, call func(ctx context.Context) error, waits func() bool) (cancelled, expired error) {
	c.T.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	got := make(chan error, 1)
	go func() { got <- call(ctx) }()
	end := time.Now()
	if waits == nil {
		end = end.Add(patience)
		time.AfterFunc(patience, cancel)
	} else {
		c.Eventually("it waits", waits)
		require.Empty(c.T, got, "the call still waits")
		end = time.Now()
		cancel()
	}
	cancelled = returnedAt(c, end, got)

	limit := patience + c.Tolerance()/4 // allow extra time, because the call may have to connect first
	ctx, cancel = context.WithTimeout(c.Context(), limit)
	defer cancel()
	end = time.Now().Add(limit)
	go func() { got <- call(ctx) }()
	return cancelled, returnedAt(c, end, got)
}

// returnedAt waits for a call to return, and returns the call's error. It checks that the call has returned no later
// than c.Tolerance() after the time `end`.
func returnedAt(c *harness.Cluster, end time.Time, got chan error) error {
	c.T.Helper()
	select {
	case err := <-got:
		late := time.Since(end)
		c.T.Logf("%v after its context: %v", late, err)
		require.LessOrEqual(c.T, late, c.Tolerance())
		return err
	case <-c.Context().Done():
		c.T.Fatal("the call does not end")
		return nil
	}
}

// requireEnds checks that a call returns when its context is cancelled or expires (see endByContext). In both cases,
// the call must return the error of its context, with the outcome `want`.
func requireEnds(c *harness.Cluster, want routing.Outcome, call func(ctx context.Context) error, waits func() bool) {
	c.T.Helper()
	cancelled, expired := endByContext(c, call, waits)
	harness.RequireOutcome(c.T, cancelled, context.Canceled, want)
	harness.RequireOutcome(c.T, expired, context.DeadlineExceeded, want)
}

func incrementing(client *slotmesh.Client, key string) func(ctx context.Context) error {
	return func(ctx context.Context) error { return client.Incr(ctx, key).Err() }
}

// startCalls starts n calls in the background. All calls must succeed. The returned function waits for them.
func startCalls(c *harness.Cluster, n int, call func(ctx context.Context) error) (wait func()) {
	var callers sync.WaitGroup
	ctx := c.Context()
	for range n {
		callers.Go(func() {
			if err := call(ctx); err != nil {
				c.T.Errorf("a call in the background: %v", err)
			}
		})
	}
	return callers.Wait
}

// connectAndPause returns a client with a connection to the node that serves the slot, and pauses
// that node.
func connectAndPause(c *harness.Cluster, slot uint16, change ...func(*slotmesh.Options)) (client *slotmesh.Client, resume func()) {
	c.T.Helper()
	addr, _, _ := c.OwnerAndOthers(slot)
	neverSuspect := func(o *slotmesh.Options) { o.Breaker.SuspectAfter = harness.Timeout }
	client = c.Connect(append(change, harness.NoReadTimeout, neverSuspect)...)
	require.Equal(c.T, redis.Nil, client.Get(c.Context(), harness.KeyIn(slot, "warm")).Err())
	return client, c.PauseNodes(addr)
}

func TestContextEndsAQueuedCall(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		c.Network.SmallBuffers()
		client, resume := connectAndPause(c, slot)
		large := startCalls(c, 1, func(ctx context.Context) error {
			return client.Set(ctx, harness.KeyIn(slot, "large"), harness.LargeValue, 0).Err()
		})
		c.Eventually("the large value is being written", c.Network.HasWritten("large"))
		requireEnds(c, routing.NotExecuted, incrementing(client, harness.KeyIn(slot, "queued")), nil)
		resume()
		large()
		require.Empty(c.T, c.Network.Written("queued"))
		require.Equal(c.T, "", c.Value(harness.KeyIn(slot, "queued")))
	})
}

func TestContextEndsACallThatIsBeingWritten(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		c.Network.SmallBuffers()
		client, resume := connectAndPause(c, slot)
		key := harness.KeyIn(slot, "mine")
		cancelled, expired := endByContext(c, func(ctx context.Context) error { return client.Append(ctx, key, harness.LargeValue).Err() }, c.Network.HasWritten("mine"))
		harness.RequireOutcome(c.T, cancelled, context.Canceled, routing.Unknown)
		harness.RequireOutcome(c.T, expired, context.DeadlineExceeded, routing.NotExecuted) // the second call was never sent, because it was queued behind the first call
		resume()
		require.NoError(c.T, client.Append(c.Context(), key, "x").Err())
		require.True(c.T, c.Value(key) == harness.LargeValue+"x", "the request is completed, so that the connection can be used")
	})
}

func TestContextEndsACallThatWaitsForItsReply(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		client, resume := connectAndPause(c, slot)
		requireEnds(c, routing.Unknown, incrementing(client, harness.KeyIn(slot, "read")), c.Network.HasWritten("read"))
		resume()
		require.EqualValues(c.T, 3, client.Incr(c.Context(), harness.KeyIn(slot, "read")).Val(), "both increments have run")
	})
}

func TestContextEndsACallThatReadsForOthers(t *testing.T) {
	harness.Config{Tap: true}.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		client, resume := connectAndPause(c, slot)
		var others func()
		requireEnds(c, routing.Unknown, incrementing(client, harness.KeyIn(slot, "first")), func() bool {
			if others == nil && c.Network.HasWritten("first")() {
				others = startCalls(c, 8, incrementing(client, harness.KeyIn(slot, "second")))
			}
			return c.Network.HasWritten("second")()
		})
		resume()
		others()
		require.Equal(c.T, "8", c.Value(harness.KeyIn(slot, "second")), "the others have their replies")
	})
}

func TestContextEndsAPauseBeforeARetry(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		client := c.Connect(func(o *slotmesh.Options) {
			o.Retry.MinBackoff, o.Retry.MaxBackoff = harness.Timeout/2, harness.Timeout/2
		})
		c.Unserve(slot)
		cancelled, expired := endByContext(c, incrementing(client, harness.KeyIn(slot, "n")), func() bool { return len(c.Events.TakeRetries()) > 0 })
		harness.RequireOutcome(c.T, cancelled, context.Canceled, routing.NotExecuted)
		require.True(c.T, slotmesh.SafeToRetry(expired), "a pause that is longer than the deadline is not begun: %v", expired)
	})
}

func TestContextEndsABlockedCommand(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		addr, _, _ := c.OwnerAndOthers(slot)
		list := harness.KeyIn(slot, "list")
		pop := func(ctx context.Context) error { return c.Client.BLPop(ctx, 0, list).Err() }
		_, err := cancelAfter(c, patience, pop)
		harness.RequireOutcome(c.T, err, context.Canceled, routing.NotExecuted)
		_, err = expireAfter(c, patience, pop)
		harness.RequireOutcome(c.T, err, context.DeadlineExceeded, routing.NotExecuted)
		require.False(c.T, c.HasBlockedClient(addr))
		require.NoError(c.T, c.Client.RPush(c.Context(), list, "x").Err())
		require.Equal(c.T, []string{list, "x"}, c.Client.BLPop(c.Context(), 0, list).Val(), "the cancelled calls did not take it")
	})
}

func TestContextEndsACallThatConnects(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		addr, _, _ := c.OwnerAndOthers(slot)
		client := c.Connect(harness.NoReadTimeout)
		dialed, resume := c.Network.Dials(addr), c.PauseNodes(addr)
		requireEnds(c, routing.NotExecuted, incrementing(client, harness.KeyIn(slot, "n")), func() bool { return c.Network.Dials(addr) > dialed })
		resume()
		require.EqualValues(c.T, 1, client.Incr(c.Context(), harness.KeyIn(slot, "n")).Val(), "neither has run")
	})
}

func TestContextEndsACallForAnUnreachableNode(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		addr, _, _ := c.OwnerAndOthers(slot)
		client := c.Connect(harness.RetryForever)
		c.Network.Refuse(addr, math.MaxInt)
		cancelled, expired := endByContext(c, incrementing(client, harness.KeyIn(slot, "n")), nil)
		harness.RequireOutcome(c.T, cancelled, context.Canceled, routing.NotExecuted)
		require.True(c.T, slotmesh.SafeToRetry(expired), "%v", expired)
		c.Network.Refuse(addr, 0)
		require.EqualValues(c.T, 1, client.Incr(c.Context(), harness.KeyIn(slot, "n")).Val(), "neither has run")
	})
}

func TestContextEndsACallThatWaitsForTheRetryBudget(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		client := c.Connect(harness.RetryForever, func(o *slotmesh.Options) { o.Retry.Budget = 1 })
		c.AnswerAll(clustertest.Selector{Command: "incr"}, harness.Loading)
		ctx, cancel := context.WithCancel(c.T.Context())
		defer cancel()
		got := make(chan error, 2)
		for range cap(got) {
			go func() { got <- client.Incr(ctx, harness.KeyIn(slot, "n")).Err() }()
		}
		end := time.Now().Add(patience)
		time.AfterFunc(patience, cancel)
		for range cap(got) {
			harness.RequireOutcome(c.T, returnedAt(c, end, got), context.Canceled, routing.NotExecuted)
		}
		require.GreaterOrEqual(c.T, len(c.Events.TakeRetries()), cap(got), "each was refused once")
	})
}

func TestContextEndsARefresh(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		resume := c.PauseNodes(c.Masters()...)
		cancelled, expired := endByContext(c, c.Client.Refresh, nil)
		require.ErrorIs(c.T, cancelled, context.Canceled)
		require.ErrorIs(c.T, expired, context.DeadlineExceeded)
		resume()
		require.NoError(c.T, c.Client.Refresh(c.Context()))
	})
}
