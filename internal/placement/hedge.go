package placement

import (
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/node"
)

// A HedgeBudget counts and limits hedged reads. A hedged read is a slow read that is also sent to a second node. The
// reply that arrives first is used.
type HedgeBudget struct {
	Share float64      // maximum fraction of reads that are hedged; 0 disables hedging
	Reads atomic.Int64 // number of reads that were eligible for hedging
	Sent  atomic.Int64 // number of hedged reads
	Won   atomic.Int64 // number of reads to which the second node replied first
}

// hedgeBurst is the number of extra hedged reads that a HedgeBudget allows, on top of the fraction set by its field
// Share.
const hedgeBurst = 10

// Allows reports whether one more hedged read would be within the limit.
func (h *HedgeBudget) Allows() bool { return h.allowsAfter(h.Sent.Load()) }

func (h *HedgeBudget) allowsAfter(sent int64) bool {
	return float64(sent) < hedgeBurst+h.Share*float64(h.Reads.Load())
}

// Take reserves one hedged read. It returns false if the limit is reached.
func (h *HedgeBudget) Take() bool {
	for {
		sent := h.Sent.Load()
		if !h.allowsAfter(sent) {
			return false
		}
		if h.Sent.CompareAndSwap(sent, sent+1) {
			return true
		}
	}
}

// Second chooses the second node for a hedged read. It returns nil if no node except `first` can serve the read.
func (s *Snapshot) Second(shard int, from ReadFrom, first *node.Node, turn uint) *node.Node {
	of := s.Shards[shard]
	if from == ReadReplica {
		of = of[1:]
	}
	if i := best(of, s.zone, first, turn); i >= 0 {
		return of[i]
	}
	return nil
}
