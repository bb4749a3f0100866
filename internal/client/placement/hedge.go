package placement

import (
	"math"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A HedgeBudget counts and limits hedged reads. A hedged read is a slow read that is also sent to a second node. The
// reply that arrives first is used.
type HedgeBudget struct {
	Share float64      // maximum fraction of reads that are hedged; 0 disables hedging
	Reads atomic.Int64 // number of reads that were eligible for hedging
	Sent  atomic.Int64 // number of hedged reads
	Won   atomic.Int64 // number of reads to which the second node replied first

	used atomic.Int64 // hedged reads that were sent, plus those that were saved and have expired
}

const (
	// hedgeBurst is the number of extra hedged reads that a HedgeBudget allows, on top of the fraction set by its field
	// Share.
	hedgeBurst = 10

	// hedgeWindow is the number of reads whose share can be saved for later. Without this limit, a quiet hour would pay
	// for doubling all reads just when the nodes become slow.
	hedgeWindow = 1000
)

// Allows reports whether one more hedged read would be within the limit.
func (h *HedgeBudget) Allows() bool { return float64(h.used.Load()) < hedgeBurst+h.earned() }

func (h *HedgeBudget) earned() float64 { return h.Share * float64(h.Reads.Load()) }

// Take reserves one hedged read. It returns false if the limit is reached.
func (h *HedgeBudget) Take() bool {
	for {
		before, earned := h.used.Load(), h.earned()
		used := max(before, int64(math.Ceil(earned-h.Share*hedgeWindow)))
		if float64(used) >= hedgeBurst+earned {
			return false
		}
		if h.used.CompareAndSwap(before, used+1) {
			h.Sent.Add(1)
			return true
		}
	}
}

// GiveBack undoes Take, if the read could not be sent.
func (h *HedgeBudget) GiveBack() {
	h.used.Add(-1)
	h.Sent.Add(-1)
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
