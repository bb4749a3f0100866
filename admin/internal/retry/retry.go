// Package retry repeats the steps of an operation while a cluster changes, and limits their rate.
package retry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// ErrProgress tells Do that the work has advanced but is not complete. Do then restarts its time limit. If the error is
// not wrapped, there is nothing to wait for, and the next attempt begins at once.
var ErrProgress = errors.New("the work is not complete")

type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// Finalf is like fmt.Errorf, but marks the error as final, so that Do does not retry.
func Finalf(format string, args ...any) error { return finalError{fmt.Errorf(format, args...)} }

// IsFinal reports whether err wraps an error that Finalf created.
func IsFinal(err error) bool {
	_, final := errors.AsType[finalError](err)
	return final
}

type watcherKey struct{}

// WithWatcher returns a context that passes the reason of each wait to f. Several goroutines may call f at once.
func WithWatcher(ctx context.Context, f func(reason error)) context.Context {
	return context.WithValue(ctx, watcherKey{}, f)
}

// Waiting tells the watcher of ctx, if there is one, why the work cannot go on yet.
func Waiting(ctx context.Context, reason error) {
	if f, ok := ctx.Value(watcherKey{}).(func(error)); ok {
		f(reason)
	}
}

// Do calls the function `attempt` until it returns nil or a final error (see Finalf). Do gives up when the attempts
// have been failing for longer than `patience`.
func Do(ctx context.Context, patience time.Duration, attempt func() error) error {
	const firstPause = 2 * time.Millisecond
	var failingSince time.Time
	for pause := firstPause; ; pause = min(pause*3/2, 250*time.Millisecond) {
		err := attempt()
		for err == ErrProgress && ctx.Err() == nil {
			failingSince, pause = time.Time{}, firstPause
			err = attempt()
		}
		if err != nil && err != ErrProgress {
			Waiting(ctx, err)
		}
		switch {
		case err == nil || IsFinal(err):
			return err
		case errors.Is(err, ErrProgress):
			failingSince = time.Time{}
		case failingSince.IsZero():
			failingSince = time.Now()
		case time.Since(failingSince) >= patience && ctx.Err() == nil:
			return Finalf("no progress for %v: %w", patience, err)
		}
		// Add jitter, so that two processes that compete for the cluster lock do not keep retrying at the same
		// moment.
		if ended := sleep.For(ctx, pause/2+rand.N(pause)); ended != nil {
			if errors.Is(err, ended) {
				return err
			}
			return fmt.Errorf("%v: %w", err, ended)
		}
	}
}

// A Pace limits the rate of one goroutine's work.
type Pace struct {
	PerSecond int64 // 0 means no limit
	due       time.Time
}

// Wait sleeps until the rate limit allows n more units of work. If the caller has been idle, the sleep is shorter by
// that idle time. At most 100 ms of idle time count, so that a long pause does not allow a large burst.
func (p *Pace) Wait(ctx context.Context, n int) error {
	if p.PerSecond <= 0 {
		return ctx.Err()
	}
	if earliest := time.Now().Add(-100 * time.Millisecond); p.due.Before(earliest) {
		p.due = earliest
	}
	p.due = p.due.Add(time.Duration(float64(n) / float64(p.PerSecond) * float64(time.Second)))
	return sleep.For(ctx, time.Until(p.due))
}

// Each calls f for all items at the same time, and joins the errors. One failure does not interrupt the other calls.
func Each[T any](items []T, f func(i int, item T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = f(i, item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Any is like Each, but the first success cancels the other calls, and makes the result nil.
func Any[T any](ctx context.Context, items []T, f func(ctx context.Context, i int, item T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	succeeded := errors.New("another call has succeeded")
	err := Each(items, func(i int, item T) error {
		err := f(ctx, i, item)
		if err == nil {
			cancel(succeeded)
		}
		return err
	})
	if context.Cause(ctx) == succeeded {
		return nil
	}
	return err
}
