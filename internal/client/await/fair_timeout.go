package await

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// The client judges a node by fair timeouts. They leave out the time in which this
// process could not look: while it was stopped or throttled, or while its goroutines waited for a CPU.
//
// An ordinary timer does not notice that. Go runs the goroutine of a timer next, but queues the goroutine of a reply
// behind all others. So in a busy process the timeout would win against a reply that has long arrived.

// A timeout passes in steps. Each step sleeps, then goes once through the queue of runnable goroutines, and counts for
// at most twice its length. So a timeout allows at least steps/2 passes through that queue, however long they take.
// A new connection needs about ten.
const (
	steps   = 32
	minStep = 5 * time.Millisecond // shorter sleeps are too inexact
)

// FairTimeout is like context.WithTimeout, but the time that this process loses does not count. The result of the
// method Deadline moves by that time.
func FairTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	now := time.Now()
	t := &timeout{Context: parent, step: max(d/steps, minStep), began: now, end: now.Add(d)}
	t.ended, t.cancel = context.WithCancelCause(parent)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(min(t.step, d), t.finishStep)
	return t, t.stop
}

// A timeout embeds its parent, not the context `ended`. Otherwise contexts that are derived from it would attach
// themselves to `ended`, and would report its error, which is context.Canceled.
type timeout struct {
	context.Context
	ended  context.Context
	cancel context.CancelCauseFunc
	step   time.Duration

	mu    sync.Mutex
	timer *time.Timer
	began time.Time // start of the current step
	end   time.Time // the deadline, moved by the time that the finished steps have lost
}

func (t *timeout) Done() <-chan struct{} { return t.ended.Done() }

func (t *timeout) Err() error {
	err := t.ended.Err()
	if err != nil && context.Cause(t.ended) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

func (t *timeout) Deadline() (time.Time, bool) {
	t.mu.Lock()
	end := t.endAt(time.Now())
	t.mu.Unlock()
	if earlier, ok := t.Context.Deadline(); ok && earlier.Before(end) {
		return earlier, true
	}
	return end, true
}

// endAt returns the deadline, including the time that the current step has lost until now. t.mu must be locked.
func (t *timeout) endAt(now time.Time) time.Time {
	return t.end.Add(max(0, now.Sub(t.began)-2*t.step))
}

// finishStep ends the context, or begins the next step.
func (t *timeout) finishStep() {
	runtime.Gosched()
	t.mu.Lock()
	now := time.Now()
	t.began, t.end = now, t.endAt(now)
	left := t.end.Sub(now)
	if left > 0 && t.ended.Err() == nil {
		t.timer.Reset(min(t.step, left))
	}
	t.mu.Unlock()
	if left <= 0 {
		t.cancel(context.DeadlineExceeded)
	}
}

func (t *timeout) stop() {
	t.cancel(context.Canceled)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer.Stop()
}
