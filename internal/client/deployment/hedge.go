package deployment

import (
	"math"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A HedgeBudget counts and limits hedged requests. A hedged request is a slow read that is also sent to a second node. The
// reply that arrives first is used.
//
// The requests of one exchange are hedged together, but each counts: a node's share of a batch is much more work than one GET.
type HedgeBudget struct {
	Share float64      // maximum fraction of the requests that are hedged; 0 disables hedging
	Sent  atomic.Int64 // number of hedged requests
	Won   atomic.Int64 // number of those that the second node answered first

	requests, exchanges atomic.Int64 // those that were eligible for hedging
	used                atomic.Int64 // hedged requests that were sent, plus those that were saved and have expired

	windowStart atomic.Int64 // value of `requests` when the current hedgeWindow began
	lastWindow  atomic.Int64 // number of requests in the one before
}

const (
	// hedgeBurst is the number of extra hedged requests that a HedgeBudget allows, on top of the fraction set by its field
	// Share.
	hedgeBurst = 10

	// hedgeWindow is the number of exchanges whose share can be saved for later. Without this limit, a quiet hour would pay
	// for doubling all reads just when the nodes become slow.
	hedgeWindow = 1000
)

// Earn counts an exchange of n requests that are eligible for hedging.
func (h *HedgeBudget) Earn(n int) {
	requests := h.requests.Add(int64(n))
	if h.exchanges.Add(1)%hedgeWindow == 0 {
		h.lastWindow.Store(requests - h.windowStart.Swap(requests))
	}
}

// Allows reports whether n more hedged requests would be within the limit.
func (h *HedgeBudget) Allows(n int) bool {
	_, ok := h.spend(h.used.Load(), n)
	return ok
}

// spend returns the value of h.used after n more requests, and whether that is within the limit.
func (h *HedgeBudget) spend(used int64, n int) (after int64, ok bool) {
	requests := h.requests.Load()
	recent := max(h.lastWindow.Load(), requests-h.windowStart.Load())
	after = max(used, int64(math.Ceil(h.Share*float64(requests-recent)))) + int64(n)
	return after, float64(after) <= hedgeBurst+h.Share*float64(requests)
}

// Take reserves n hedged requests. It returns false if they would exceed the limit.
func (h *HedgeBudget) Take(n int) bool {
	for {
		before := h.used.Load()
		after, ok := h.spend(before, n)
		if !ok {
			return false
		}
		if h.used.CompareAndSwap(before, after) {
			h.Sent.Add(int64(n))
			return true
		}
	}
}

// GiveBack undoes Take, if the requests could not be sent.
func (h *HedgeBudget) GiveBack(n int) {
	h.used.Add(-int64(n))
	h.Sent.Add(-int64(n))
}

// Second chooses the second node for a hedged read. It returns nil if no node except `first` can serve the read.
func (s *Snapshot) Second(shard int, from ReadFrom, first *node.Node, rotation uint) *node.Node {
	of := s.Shards[shard]
	if from == ReadReplica {
		of = of[1:]
	}
	if i := best(of, s.zone, first, rotation); i >= 0 {
		return of[i]
	}
	return nil
}
