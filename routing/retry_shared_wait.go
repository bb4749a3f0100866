package routing

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// A SharedWait is a context for a large batch that takes several Router calls. If a node fails, the batch waits for it
// only once, not once in each call. A SharedWait is safe for concurrent use.
//
// For example, suppose one call gives up because node A keeps replying LOADING. Later calls then behave as follows:
//   - LOADING from node A is not retried.
//   - LOADING from another node is retried only briefly.
//   - Other kinds of Fault are retried as usual.
//
// If the context has a deadline, a call does not spend all the time on retries, because later calls need time too. It
// gives up early and marks its failed requests as postponed. The caller should resend them at the end of the batch:
// see Postponed.
type SharedWait struct {
	context.Context
	gaveUp    [faults]atomic.Bool
	gaveUpAt  sync.Map // set of nodeFault values; a value means that a call has given up on that node because of that fault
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

// Postponed reports whether any request stopped retrying early in order to leave time for the rest of the batch. The
// caller should resend such requests. Use IsPostponed to recognize their errors.
func (w *SharedWait) Postponed() bool { return w.postponed.Load() }

// postponeAfter is how long one call of a batch may retry, if the batch has a deadline. Requests that still fail after
// this time are postponed to the end of the batch.
const postponeAfter = time.Second

// otherNodePatience limits the retries of a batch that has already given up on the same Fault at another node. For
// example, a batch gives up because node A keeps replying LOADING. If node B then replies LOADING too, the batch
// retries for only this long.
const otherNodePatience = 100 * time.Millisecond

// IsPostponed reports whether err means that a SharedWait stopped the retries of a request early. The request can
// be resent at the end of the batch.
func IsPostponed(err error) bool {
	_, ok := errors.AsType[postponedError](err)
	return ok
}

type postponedError struct{ error }

func (e postponedError) Unwrap() error { return e.error }

// next asks the policy what to do after a failed attempt at addr. It allows less retry time than usual if the batch
// has a deadline, or if the batch has already given up on the same Fault.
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
