//go:build integration

package harness

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
	"github.com/slotmesh/slotmesh/routing"
)

// Call is a read or a write of one key, with the result that its caller saw.
type Call struct {
	Node       int // index of the master, starting at 0
	Write      bool
	Begin, End time.Time
	Err        error
}

// CallLog records calls. It is safe for concurrent use.
type CallLog struct {
	mu  sync.Mutex
	all []Call
}

func (l *CallLog) add(c Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, c)
}

// Longest returns the duration of the slowest successful call to a node, and the number of successful calls. If
// `write` is true, it looks only at writes, otherwise only at reads. It ignores calls that began before `from` or
// after `to`. A zero Time means no limit.
func (l *CallLog) Longest(node int, write bool, from, to time.Time) (longest time.Duration, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.all {
		if c.Err == nil && c.Node == node && c.Write == write && !c.Begin.Before(from) && (to.IsZero() || c.Begin.Before(to)) {
			longest, n = max(longest, c.End.Sub(c.Begin)), n+1
		}
	}
	return longest, n
}

// Within returns the number of successful calls that began and ended in the given period.
func (l *CallLog) Within(node int, write bool, from, to time.Time) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.all {
		if c.Err == nil && c.Node == node && c.Write == write && c.Begin.After(from) && c.End.Before(to) {
			n++
		}
	}
	return n
}

// Await waits until n calls have succeeded, on any node.
func (l *CallLog) Await(t *testing.T, n int) {
	t.Helper()
	require.Eventually(t, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		succeeded := 0
		for _, c := range l.all {
			if c.Err == nil {
				succeeded++
			}
		}
		return succeeded >= n
	}, Timeout, pollEvery)
}

// Failed returns the number of failed calls to a node. Only three errors are allowed: an exceeded deadline, an open
// circuit breaker and an unknown outcome. Any other error fails the test.
func (l *CallLog) Failed(t *testing.T, node int) (n int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.all {
		if c.Err == nil || c.Node != node {
			continue
		}
		n++
		if !errors.Is(c.Err, context.DeadlineExceeded) && !errors.Is(c.Err, routing.ErrCircuitOpen) && slotmesh.SafeToRetry(c.Err) {
			t.Errorf("neither its deadline nor the breaker ended it: %v", c.Err)
		}
	}
	return n
}

// StartLoad sends one read and one write to each of the three masters every millisecond. It does not wait for
// earlier calls to finish. No call may fail. The returned function stops the load and waits for all calls.
func (c *Cluster) StartLoad(client *slotmesh.Client) (log *CallLog, stop func()) {
	log = new(CallLog)
	ctx := c.Context()
	stop = workload.Arrivals(6, time.Millisecond, func(i, _ int) {
		call := Call{Node: i / 2, Write: i%2 == 0}
		if c.call(ctx, client, &call); call.Err != nil {
			c.T.Error(call.Err)
		}
		log.add(call)
	}).Stop
	c.T.Cleanup(stop)
	return log, stop
}

// loadKey is the name of the key that the writes increment on each node.
const loadKey = "load"

func (c *Cluster) call(ctx context.Context, client *slotmesh.Client, call *Call) {
	key := KeyOn(call.Node, loadKey)
	call.Begin = time.Now()
	if call.Write {
		call.Err = client.Incr(ctx, key).Err()
	} else {
		call.Err = client.Exists(ctx, key).Err()
	}
	call.End = time.Now()
}

// RequireEachWriteOnce checks that each write of StartLoad has run exactly once.
func (c *Cluster) RequireEachWriteOnce(client *slotmesh.Client, log *CallLog) {
	c.T.Helper()
	for node := range 3 {
		_, n := log.Longest(node, true, time.Time{}, time.Time{})
		require.Positive(c.T, n)
		got, err := client.Get(c.T.Context(), KeyOn(node, loadKey)).Int()
		require.NoError(c.T, err)
		require.Equal(c.T, n, got, "writes to node %d", node)
	}
}

// StartLoops starts callers that write in a loop, without a pause. Each write has the given deadline. The returned
// function stops the callers and waits for them.
//
// Before each write, a caller calls next(i, turn) to choose the node. The argument i is the caller's number, and
// `turn` is the number of writes that the caller has made so far.
func (c *Cluster) StartLoops(client *slotmesh.Client, callers int, deadline time.Duration, next func(i, turn int) (node int)) (log *CallLog, stop func()) {
	log = new(CallLog)
	return log, workload.Loop(callers, func(i, turn int) bool {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		defer cancel()
		call := Call{Node: next(i, turn), Write: true}
		c.call(ctx, client, &call)
		log.add(call)
		return true
	}).Stop
}
