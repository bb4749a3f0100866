package node

import (
	"sync/atomic"
	"time"
)

// A WaitLimit limits how many calls may wait for unavailable nodes. Without it, all callers would soon be stuck
// waiting for one failed node, and the healthy nodes would get no requests.
//
// There is a fixed maximum of waiting calls. In addition, during a long outage only a fraction of the running calls
// may wait. This second limit does not apply to a node that has just become Suspect, because that node may only be
// slow.
//
// One WaitLimit serves all nodes of a client. It is safe for concurrent use.
type WaitLimit struct {
	max        int // maximum number of waiting calls; 0: no limit
	waiting    atomic.Int64
	rejectedAt atomic.Int64 // last rejection; Unix time in nanoseconds
	rejections *RetryBudget // slows down callers whose calls are often rejected
}

// These constants limit how many calls may wait for a node that has been unavailable for a long time:
//   - The normal limit is half of the running calls, but at least 16.
//   - The strict limit is an eighth of the running calls, but at least 4.
//
// After a call was rejected, the strict limit applies for the duration strictFor. A rejection shows that callers who
// also use other nodes are getting stuck on the unavailable node. With the strict limit, more of these callers can go
// on using the other nodes.
//
// These measurements show why each constant is needed. They were made in virtual time, with one of three masters down:
//   - 48 callers use all nodes. The healthy nodes get 131% of their usual calls. Without the strict limit they get
//     75%, and without any limit 6%.
//   - 32 calls wait during an outage of 2 s, while 64 calls use other nodes. All 32 succeed. If the normal limit were
//     an eighth instead of half, 23 would fail.
//   - 16 calls wait during that outage, and no other calls run. All 16 succeed. With only the strict limit, 12 would
//     fail.
//   - 17 calls wait during that outage, and no other calls run. 4 succeed. Without the minimum of 4, all would fail.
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
// longUnavailable is the result of Pool.LongUnavailable for the node. The function `running` returns the number of
// running calls.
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
