package marks

import (
	"context"
	"sync"
	"sync/atomic"
)

// A SharedWait is a context for a large batch that takes several calls of the router. If a node fails, the batch waits for it
// only once, not once in each call. A SharedWait is safe for concurrent use.
//
// For example, suppose one call gives up because node A keeps replying LOADING. Later calls then behave as follows:
//   - LOADING from node A is not retried.
//   - LOADING from another node is retried only briefly.
//   - Other kinds of fault are retried as usual.
//
// If the context has a deadline, a call does not spend all the time on retries, because later calls need time too. It
// gives up early and marks its failed requests as postponed. The caller should resend them at the end of the batch:
// see Postponed.
type SharedWait struct {
	marked
	gaveUp    sync.Map // set of nodeFault values on which a call has given up
	postponed atomic.Bool
}

type nodeFault struct {
	addr  string
	fault uint8 // a routing.Fault
	any   bool  // the entry stands for all nodes
}

// ShareWait returns a SharedWait whose parent is ctx. It is its own Marks.SharedWait.
func ShareWait(ctx context.Context) *SharedWait {
	w := &SharedWait{marked: marked{ctx, *Of(ctx)}}
	w.marks.SharedWait = w
	return w
}

// NoteGivingUp records that a call of the batch has run into its limit.
func (w *SharedWait) NoteGivingUp(addr string, fault uint8, postponed bool) {
	w.gaveUp.Store(nodeFault{fault: fault, any: true}, true)
	w.gaveUp.Store(nodeFault{addr: addr, fault: fault}, true)
	if postponed {
		w.postponed.Store(true)
	}
}

// GaveUp reports whether an earlier call has given up on that fault, at any node and at addr.
func (w *SharedWait) GaveUp(addr string, fault uint8) (anywhere, here bool) {
	_, anywhere = w.gaveUp.Load(nodeFault{fault: fault, any: true})
	_, here = w.gaveUp.Load(nodeFault{addr: addr, fault: fault})
	return anywhere, here
}

// Postponed reports whether any request stopped retrying early in order to leave time for the rest of the batch. The
// caller should resend such requests. Use dispatch.IsPostponed to recognize their errors.
func (w *SharedWait) Postponed() bool { return w.postponed.Load() }
