package routing

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// A SharedWait is a context for a large batch that is sent in several Router calls. It keeps these calls from all
// waiting for the same outage. It is safe for concurrent use.
//
// For example, one call gives up because a node keeps replying LOADING. Later calls do not retry after LOADING from
// that node. After LOADING from another node, they retry only briefly. Each Fault is handled separately in this
// way.
//
// If the context has a deadline, the calls also give up early. Otherwise the first call could use up all the time,
// and leave none for the keys on healthy nodes. The failed requests are sent again at the end of the batch: see
// Postponed.
type SharedWait struct {
	context.Context
	gaveUp    [faults]atomic.Bool
	gaveUpAt  sync.Map // set of nodeFault
	postponed atomic.Bool
}

type nodeFault struct {
	addr  string
	fault Fault
}

// ShareWait returns a SharedWait whose parent is ctx.
func ShareWait(ctx context.Context) *SharedWait { return &SharedWait{Context: ctx} }

type sharedWaitKey struct{}

// Value implements context.Context.
func (w *SharedWait) Value(key any) any {
	if key == (sharedWaitKey{}) {
		return w
	}
	return w.Context.Value(key)
}

// Postponed reports whether any request was postponed. A postponed request stopped retrying early, to leave time
// for the rest of the batch. The caller should resend these requests. To find them, call IsPostponed with their
// errors.
func (w *SharedWait) Postponed() bool { return w.postponed.Load() }

// postponeAfter is how long one part of a batch may retry before its failed requests are postponed to the end of the
// batch. It applies only to batches with a deadline.
const postponeAfter = time.Second

// otherNodePatience is a shortened retry time. It applies when the batch has already given up on one node, and
// another node fails with the same Fault.
const otherNodePatience = 100 * time.Millisecond

// IsPostponed reports whether err means that a SharedWait stopped the retries of a request early. The request can
// be resent at the end of the batch.
func IsPostponed(err error) bool {
	_, ok := errors.AsType[postponedError](err)
	return ok
}

type postponedError struct{ error }

func (e postponedError) Unwrap() error { return e.error }

// The method `next` calls p.Next for a failed attempt at addr. Before that, it reduces the allowed retry time in
// two cases: the batch has a deadline, or the batch has already given up after the same Fault.
func (w *SharedWait) next(p Policy, a Attempt, addr string) (step Step, postponed bool) {
	untilDeadline := a.Left != NoDeadline && p.MaxRetries == NoRetryLimit && p.waitLeft(a) >= a.Left
	if untilDeadline {
		p.shorten(&a, min(postponeAfter, a.Waited/2+a.Left/2))
	}
	if w.gaveUp[a.Fault].Load() {
		p.shorten(&a, otherNodePatience)
		if _, same := w.gaveUpAt.Load(nodeFault{addr, a.Fault}); same {
			a.MaxWait = noWait
		}
	}
	if step = p.Next(a); step.TooLong {
		w.gaveUpAt.Store(nodeFault{addr, a.Fault}, true)
		w.gaveUp[a.Fault].Store(true)
		w.postponed.CompareAndSwap(false, untilDeadline)
	}
	return step, step.TooLong && untilDeadline
}
