package resharding_test

import (
	"sync"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// redirects counts how many MOVED redirects one client follows for each slot move. A move is identified by its slot
// and its target node, because a slot never moves to the same node twice.
type redirects struct {
	r       *resharding
	workers []*worker // the workers that use this client

	mu sync.Mutex
	to map[hop]int
	// The field `known` helps to detect late redirects: those of calls that began after the client had corrected its
	// slot map. For each slot move, it holds every worker's call count at the time of the correction.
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

// allSince reports whether every worker has completed a call since an earlier moment. made[i] is the number of calls
// that worker i had made at that moment.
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

// The method `right` returns true if the node h.addr serves the slot h.slot, or will serve it next.
func (r *resharding) right(h hop) bool {
	goal := r.goal[h.slot].Load()
	return goal == nil || *goal == h.addr
}
