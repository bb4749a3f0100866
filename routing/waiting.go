package routing

import (
	"context"
	"sync"
	"time"
)

// wait blocks until the given time, or until the channel is closed. It returns an error if ctx ends or the router is
// closed first.
func (r *Router) wait(ctx context.Context, wake time.Time, changed <-chan struct{}) error {
	timer := time.NewTimer(time.Until(wake))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ctx.Done():
		return ErrClosed
	}
}

// await blocks until the channel `ended` is closed, or until the time `end`. A zero `end` means no time limit. await
// returns an error if ctx ends or the router is closed first.
func (r *Router) await(ctx context.Context, ended <-chan struct{}, end time.Time) error {
	if !end.IsZero() {
		return r.wait(ctx, end, ended)
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ctx.Done():
		return ErrClosed
	}
}

// ended returns ErrClosed if the router is closed, the error of ctx if ctx has ended, and nil otherwise.
func (r *Router) ended(ctx context.Context) error {
	if r.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// endedByNow returns an error if ctx has ended or the router is closed. Call it before a retry.
// It checks the deadline against the clock, because ctx.Err can still be nil shortly after the deadline.
func (r *Router) endedByNow(ctx context.Context) error {
	if err := r.ended(ctx); err != nil {
		return err
	}
	return contextEnded(ctx)
}

// contextEnded is like ctx.Err, but also compares the deadline with the clock, because ctx.Err can still be nil
// shortly after the deadline.
func contextEnded(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if timeLeft(ctx) <= 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// timeLeft returns the time until the deadline of ctx, or NoDeadline.
func timeLeft(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return NoDeadline
	}
	return time.Until(deadline)
}

// A notifier wakes all waiting callers when something changes, such as the slot map or the health of a node.
type notifier struct {
	mu      sync.Mutex
	changed chan struct{} // closed by the next call of `notify`; nil if no caller waits
}

// The method `next` returns a channel that is closed at the next change.
func (n *notifier) next() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.changed
}

// notify wakes all callers that wait for a change.
func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}
