//go:build integration

package sharding_test

import (
	"sync"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// redirects counts how many MOVED redirects one client follows for each slot move. The slot and the target
// node are enough to identify a move, because a slot never moves to the same node twice.
type redirects struct {
	r       *resharding
	workers []*worker // the workers that use this client

	mu sync.Mutex
	to map[hop]int
	// known holds, for each slot move, how many calls each worker had made when the client corrected its
	// slot map. These counts help to detect late redirects. A redirect is late if its call began after the correction.
	known  map[hop][]int64
	late   int // redirects of calls that began after the slot map was corrected
	wrong  int // redirects to a node that does not serve the slot
	undone int // number of slot map changes that assigned a slot to the wrong node
}

type hop struct {
	slot uint16
	addr string
}

func (h *redirects) redirect(m routing.Redirect) {
	if m.Ask {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	to := hop{m.Slot, m.To}
	h.to[to]++
	switch known := h.known[to]; {
	case !h.r.right(to):
		h.wrong++
	case known != nil && h.allSince(known):
		h.late++
	}
}

// allSince reports whether every worker has completed another call since the counts in `made` were taken. made[i] is
// the earlier number of calls of worker i.
func (h *redirects) allSince(made []int64) bool {
	for i, w := range h.workers {
		if w.calls.Load() == made[i] {
			return false
		}
	}
	return true
}

func (h *redirects) mapChanged(d slotmap.Delta) {
	if d.From == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	made := make([]int64, len(h.workers))
	for i, w := range h.workers {
		made[i] = w.calls.Load()
	}
	for _, m := range d.Moves {
		for slot := int(m.First); slot <= int(m.Last); slot++ {
			to := hop{uint16(slot), m.To}
			if h.known[to] = made; !h.r.right(to) {
				h.undone++
			}
		}
	}
}

// perMove returns the average number of redirects per slot move, and a histogram. For example, moves[3] is how many
// moves caused three redirects. Only moves that the client noticed are counted.
func (h *redirects) perMove() (mean float64, moves map[int]int) {
	moves = make(map[int]int)
	total := 0
	for _, n := range h.to {
		total += n
		moves[n]++
	}
	return float64(total) / float64(len(h.to)), moves
}

// right reports whether h.addr is a correct node for h.slot: the node serves the slot, or will serve it next.
func (r *resharding) right(h hop) bool {
	goal := r.goal[h.slot].Load()
	return goal == nil || *goal == h.addr
}
