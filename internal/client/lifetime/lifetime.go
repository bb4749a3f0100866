// Package lifetime lets a client close: it counts the running calls and goroutines, and ends their waits.
package lifetime

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// ErrNilContext is the error of a call without a context.
var ErrNilContext = errors.New("nil context")

// A Lifetime lasts until its client closes. It is safe for concurrent use.
type Lifetime struct {
	ctx     context.Context // canceled by End
	cancel  context.CancelFunc
	calls   *Counters
	closing atomic.Bool   // no new call may start, unless it is held
	drained chan struct{} // receives a value when the last call ends during drain
	idle    atomic.Bool   // a drain has seen all calls end

	spawning sync.Mutex // held while checking `stopped` and calling `spawned.Add`, so that no goroutine starts after Close
	spawned  sync.WaitGroup
	stopped  bool
}

// New returns a Lifetime that counts its calls in the given counters.
func New(calls *Counters) *Lifetime {
	for i := range calls.all {
		calls.all[i].offset = int64(i)
	}
	l := &Lifetime{calls: calls, drained: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Enter registers a running call. It returns redis.ErrClosed if the client is closed or shutting down. During
// Shutdown, calls with a held context are still allowed.
func (l *Lifetime) Enter(ctx context.Context) error { return l.EnterAt(ctx, l.calls.Current()) }

// EnterAt is Enter for a caller that has a set of the counters.
func (l *Lifetime) EnterAt(ctx context.Context, counters *CounterSet) error {
	if ctx == nil {
		return ErrNilContext
	}
	counters.Calls.Add(1)
	if l.closing.Load() && marks.Of(ctx).HeldBy != l {
		l.LeaveAt(counters)
		return redis.ErrClosed
	}
	return nil
}

// Leave records that a call has ended.
func (l *Lifetime) Leave() { l.LeaveAt(l.calls.Current()) }

// LeaveAt is Leave for a caller that has a set of the counters. It need not be the one of EnterAt.
func (l *Lifetime) LeaveAt(counters *CounterSet) {
	counters.Ended.Add(1)
	if l.closing.Load() && l.calls.Running() == 0 {
		select {
		case l.drained <- struct{}{}:
		default:
		}
	}
}

// Held returns a context for the calls that are part of a running one.
func (l *Lifetime) Held(ctx context.Context) context.Context {
	return marks.With(ctx, func(m *marks.Marks) { m.HeldBy = l })
}

// Drain refuses new calls, and waits for the running ones.
func (l *Lifetime) Drain(ctx context.Context) (err error) {
	l.closing.Store(true)
	for l.calls.Running() > 0 && err == nil {
		err = l.Await(ctx, l.drained, time.Time{})
	}
	if err == nil {
		l.idle.Store(true)
	} else if l.idle.Load() {
		return nil // the Shutdown that has closed the client cut no call short
	}
	return err
}

// End refuses new calls, and ends all waits.
func (l *Lifetime) End() {
	l.closing.Store(true)
	l.cancel()
}

// Closing reports whether Drain or End was called.
func (l *Lifetime) Closing() bool { return l.closing.Load() }

// Closed reports whether End was called.
func (l *Lifetime) Closed() bool { return l.ctx.Err() != nil }

// Own makes AwaitGoroutines wait until Disown is called. It returns false if it is too late for that.
func (l *Lifetime) Own() bool {
	l.spawning.Lock()
	defer l.spawning.Unlock()
	if !l.stopped {
		l.spawned.Add(1)
	}
	return !l.stopped
}

// Disown ends the effect of Own.
func (l *Lifetime) Disown() { l.spawned.Done() }

// Spawn runs f in a goroutine that Close ends and waits for. After Close, it only returns false.
func (l *Lifetime) Spawn(f func(context.Context)) bool {
	if !l.Own() {
		return false
	}
	go func() {
		defer l.Disown()
		f(l.ctx)
	}()
	return true
}

// AwaitGoroutines lets no further goroutine start, and waits for the others.
func (l *Lifetime) AwaitGoroutines() {
	l.spawning.Lock()
	l.stopped = true
	l.spawning.Unlock()
	l.spawned.Wait()
}

// Wait blocks until the given time, or until the channel is closed. It returns an error if ctx ends or the client is
// closed first.
func (l *Lifetime) Wait(ctx context.Context, wake time.Time, changed <-chan struct{}) error {
	timer := time.NewTimer(time.Until(wake))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return redis.ErrClosed
	}
}

// Await blocks until the channel `ended` is closed, or until the time `end`. A zero `end` means no time limit. Await
// returns an error if ctx ends or the client is closed first.
func (l *Lifetime) Await(ctx context.Context, ended <-chan struct{}, end time.Time) error {
	if !end.IsZero() {
		return l.Wait(ctx, end, ended)
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return redis.ErrClosed
	}
}

// Ended returns redis.ErrClosed if the client is closed, the error of ctx if ctx has ended, and nil otherwise.
func (l *Lifetime) Ended(ctx context.Context) error {
	if l.closing.Load() && l.Closed() {
		return redis.ErrClosed
	}
	return ctx.Err()
}

// EndedByNow returns an error if ctx has ended or the client is closed. Call it before a retry.
// It checks the deadline against the clock, because ctx.Err can still be nil shortly after the deadline.
func (l *Lifetime) EndedByNow(ctx context.Context) error {
	if err := l.Ended(ctx); err != nil {
		return err
	}
	return ContextEnded(ctx)
}

// ContextEnded is like ctx.Err, but also compares the deadline with the clock, because ctx.Err can still be nil
// shortly after the deadline.
func ContextEnded(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
		return context.DeadlineExceeded
	}
	return nil
}
