package node

import (
	"sync/atomic"
	"time"
)

// A WaitLimit limits how many calls may wait for unavailable nodes. Without it, all callers would soon be stuck
// waiting for one failed node, and the healthy nodes would get no requests.
//
// During a long outage, only a fraction of the running calls may wait. This rule does not apply to a node that has just
// become Suspect, because that node may only be slow.
//
// One WaitLimit serves all nodes of a client. It is safe for concurrent use.
type WaitLimit struct {
	max        int // maximum number of waiting calls; 0: no limit
	waiting    atomic.Int64
	rejectedAt atomic.Int64 // last rejection; Unix time in nanoseconds
	rejections *RetryBudget // slows down callers whose calls are often rejected
}

// These constants limit how many calls may wait for a node that has been unavailable for a long time:
//   - The normal limit is half of the running calls, or 16 if that is more.
//   - The strict limit is an eighth of the running calls, or 4 if that is more.
//
// After a call was rejected, the strict limit applies for the duration strictFor. A rejection shows that callers
// who also use other nodes are getting stuck on this one. The strict limit frees more of them.
//
// Each constant has an effect. These figures are for one dead master of three, in virtual time:
//   - With 48 callers that use all nodes, the healthy nodes get 131 % of their usual calls. Without the strict limit
//     they get 75 %, and without any limit 6 %.
//   - While 64 calls use other nodes, 32 calls outlast an outage of 2 s. With an eighth instead of half, 23 fail.
//   - If no other calls run, 16 calls outlast it. With only the strict limit, 12 fail.
//   - Of 17 such calls, 4 outlast it. Without the strict minimum, all fail.
const (
	share, minWaiting             = 2, 16
	strictShare, strictMinWaiting = 8, 4

	strictFor = time.Second
)

// maxRejections is how many calls per second are rejected immediately. Further rejections are delayed, so that a retry
// loop cannot keep the CPU busy.
const maxRejections = 50_000

// NewWaitLimit returns a WaitLimit that allows at most max waiting calls. If max is 0, there
// is no limit.
func NewWaitLimit(max int) *WaitLimit {
	return &WaitLimit{max: max, rejections: NewRetryBudget(maxRejections)}
}

// Enter reports whether one more call may wait. If so, Leave must be called when the wait ends.
//
// The arguments are the result of Pool.LongUnavailable, and a function that counts the running calls.
func (l *WaitLimit) Enter(longUnavailable bool, running func() int64) bool {
	if n := l.waiting.Add(1); l.allows(n, longUnavailable, running) {
		return true
	}
	l.waiting.Add(-1)
	l.rejectedAt.Store(time.Now().UnixNano())
	return false
}

// Stay reports whether a waiting call may continue to wait. If the result is false, the call no longer counts as
// waiting, so the caller must not call Leave.
func (l *WaitLimit) Stay(longUnavailable bool, running func() int64) bool {
	if l.allows(l.waiting.Load(), longUnavailable, running) {
		return true
	}
	l.waiting.Add(-1)
	return false
}

// Leave is called when a call stops waiting.
func (l *WaitLimit) Leave() { l.waiting.Add(-1) }

// Waiting returns the number of waiting calls.
func (l *WaitLimit) Waiting() int64 { return l.waiting.Load() }

// RejectionPause returns the time that a rejected call must pause before it returns. It is 0 unless many calls are
// rejected.
func (l *WaitLimit) RejectionPause() time.Duration {
	pause, _ := l.rejections.Reserve(time.Now())
	return pause
}

// The method `allows` reports whether n calls may wait at the same time.
func (l *WaitLimit) allows(n int64, longUnavailable bool, running func() int64) bool {
	switch {
	case l.max <= 0:
		return true
	case n > int64(l.max):
		return false
	case !longUnavailable || n <= strictMinWaiting:
		return true
	case time.Since(time.Unix(0, l.rejectedAt.Load())) < strictFor:
		return n <= running()/strictShare
	default:
		return n <= max(minWaiting, running()/share)
	}
}
