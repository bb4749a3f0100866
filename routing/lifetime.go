package routing

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/counters"
)

// A lifetime counts the running calls and the goroutines of a router, and ends their waits when it closes.
type lifetime struct {
	ctx     context.Context // canceled by end
	cancel  context.CancelFunc
	calls   *counters.PerCPU
	closing atomic.Bool   // no new call may start, unless it is held
	drained chan struct{} // receives a value when the last call ends during drain
	idle    atomic.Bool   // a drain has seen all calls end

	spawning sync.Mutex // held while checking `stopped` and calling `spawned.Add`, so that no goroutine starts after Close
	spawned  sync.WaitGroup
	stopped  bool
}

func newLifetime(calls *counters.PerCPU) *lifetime {
	l := &lifetime{calls: calls, drained: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// enter registers a running call. It returns ErrClosed if the router is closed or shutting down. During
// Shutdown, calls with a held context are still allowed.
func (l *lifetime) enter(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	l.calls.Current().Calls.Add(1)
	if l.closing.Load() && ctx.Value(heldKey{}) != l {
		l.leave()
		return ErrClosed
	}
	return nil
}

// leave records that a call has ended.
func (l *lifetime) leave() {
	if l.calls.Current().Ended.Add(1); l.closing.Load() && l.calls.Running() == 0 {
		select {
		case l.drained <- struct{}{}:
		default:
		}
	}
}

type heldKey struct{}

// held returns a context for the calls that are part of a running one.
func (l *lifetime) held(ctx context.Context) context.Context {
	return context.WithValue(ctx, heldKey{}, l)
}

// drain refuses new calls, and waits for the running ones.
func (l *lifetime) drain(ctx context.Context) (err error) {
	l.closing.Store(true)
	for l.calls.Running() > 0 && err == nil {
		err = l.await(ctx, l.drained, time.Time{})
	}
	if err == nil {
		l.idle.Store(true)
	} else if l.idle.Load() {
		return nil // the Shutdown that has closed the router cut no call short
	}
	return err
}

// end refuses new calls, and ends all waits.
func (l *lifetime) end() {
	l.closing.Store(true)
	l.cancel()
}

// own makes awaitGoroutines wait until l.spawned.Done is called. It returns false if it is too late for that.
func (l *lifetime) own() bool {
	l.spawning.Lock()
	defer l.spawning.Unlock()
	if !l.stopped {
		l.spawned.Add(1)
	}
	return !l.stopped
}

// spawn runs f in a goroutine that Close ends and waits for. After Close, it only returns false.
func (l *lifetime) spawn(f func(context.Context)) bool {
	if !l.own() {
		return false
	}
	go func() {
		defer l.spawned.Done()
		f(l.ctx)
	}()
	return true
}

// awaitGoroutines lets no further goroutine start, and waits for the others.
func (l *lifetime) awaitGoroutines() {
	l.spawning.Lock()
	l.stopped = true
	l.spawning.Unlock()
	l.spawned.Wait()
}

// wait blocks until the given time, or until the channel is closed. It returns an error if ctx ends or the router is
// closed first.
func (l *lifetime) wait(ctx context.Context, wake time.Time, changed <-chan struct{}) error {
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
		return ErrClosed
	}
}

// await blocks until the channel `ended` is closed, or until the time `end`. A zero `end` means no time limit. await
// returns an error if ctx ends or the router is closed first.
func (l *lifetime) await(ctx context.Context, ended <-chan struct{}, end time.Time) error {
	if !end.IsZero() {
		return l.wait(ctx, end, ended)
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return ErrClosed
	}
}

// ended returns ErrClosed if the router is closed, the error of ctx if ctx has ended, and nil otherwise.
func (l *lifetime) ended(ctx context.Context) error {
	if l.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// endedByNow returns an error if ctx has ended or the router is closed. Call it before a retry.
// It checks the deadline against the clock, because ctx.Err can still be nil shortly after the deadline.
func (l *lifetime) endedByNow(ctx context.Context) error {
	if err := l.ended(ctx); err != nil {
		return err
	}
	return contextEnded(ctx)
}
