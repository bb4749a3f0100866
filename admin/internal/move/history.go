package move

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// A history records the slot migrations that this run has started. It exists only in memory. After an interruption,
// the next run can resume without the history. But that run knows less, so it must refuse more situations as unsafe.
type history struct {
	mu          sync.Mutex
	opened      map[uint16]opening
	unconfirmed map[string]bool // keys whose MIGRATE failed; the target may have stored them anyway
	restarts    error           // one error for each target that restarted during a migration; Mover.Run returns them
}

// A process identifies a server from its start to its exit. After a restart, `id` is the same but runID is different.
type process struct{ id, runID string }

func processOf(n *survey.Node) process { return process{n.ID, n.Info["run_id"]} }

type opening struct {
	from, to process
	fresh    bool // the target had no keys in the slot at the start, and neither node has restarted or been replaced since
}

func (h *history) hasOpened(slot uint16) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.opened[slot]
	return ok
}

// track records that p is migrating the slots. It also reports a failover of the source, or a restart of either node,
// since the previous call.
func (p *pair) track(slots []uint16) {
	newSource, restarted := p.history.open(slots, opening{processOf(p.from), processOf(p.to), p.fresh})
	if len(newSource) > 0 {
		p.Report(Event{Note: fmt.Sprintf("the source of %s has failed over or restarted: meanwhile clients may have missed keys that had moved",
			slotset.Describe(newSource))})
	}
	if len(restarted) > 0 {
		p.history.mu.Lock()
		defer p.history.mu.Unlock()
		p.history.restarts = errors.Join(p.history.restarts, fmt.Errorf(
			"%w: %v restarted while it received %s, and has only the keys that it had saved", ErrDataAtRisk, p.to, slotset.Describe(restarted)))
	}
}

func (h *history) open(slots []uint16, now opening) (newSource, restarted []uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, slot := range slots {
		old, known := h.opened[slot]
		if known && old.from == now.from && old.to == now.to {
			continue
		}
		if known && old.from != now.from {
			newSource = append(newSource, slot)
		}
		if old.to.id == now.to.id && old.to != now.to {
			restarted = append(restarted, slot)
		}
		h.opened[slot] = opening{now.from, now.to, now.fresh && !known}
	}
	return newSource, restarted
}

func (h *history) close(slots []uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, slot := range slots {
		delete(h.opened, slot)
	}
}

// sent records that the keys were sent with MIGRATE, and whether the target acknowledged them.
func (h *history) sent(keys []sample.Key, confirmed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		if confirmed {
			delete(h.unconfirmed, key.Name)
		} else {
			h.unconfirmed[key.Name] = true
		}
	}
}

// isEarlierCopy reports whether the target's copy of the key was certainly left by a failed MIGRATE of this run. If
// so, the source's copy is the current one, because clients have kept using it.
func (h *history) isEarlierCopy(key sample.Key) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unconfirmed[key.Name] && h.opened[key.Slot].fresh
}

// reportUnconfirmed reports each key whose MIGRATE was never acknowledged. If such a key is gone from the source,
// either MIGRATE moved it or a client deleted it. There is no way to tell which, so the target's copy must be
// kept.
func (m *Mover) reportUnconfirmed() {
	for _, key := range slices.Sorted(maps.Keys(m.history.unconfirmed)) {
		m.Report(Event{Key: key, Note: fmt.Sprintf("the move of %.200q was not confirmed: if a client deleted it just then, it may be back", key)})
	}
}
