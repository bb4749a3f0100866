package admin

import (
	"context"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/move"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

// keysInterval is the least time between two events that only count keys. A move waits for each event, while slots are open.
const keysInterval = 100 * time.Millisecond

// A moveMeter turns the events of a Mover into those of a plan. It is safe for concurrent use.
type moveMeter struct {
	reporter              *reporter
	totalSlots, totalKeys int64 // according to the plan; atomic migrations count no keys

	mu          sync.Mutex
	slots, keys int64
	unsent      int64     // the keys since the last event
	sent        time.Time // when that event was
}

func (m *moveMeter) observe(e move.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.slots, m.keys, m.unsent = m.slots+int64(e.Slots), m.keys+int64(e.Keys), m.unsent+int64(e.Keys)
	if e.Keys > 0 && time.Since(m.sent) < keysInterval {
		return
	}
	// A slot counts as one more key, so that empty slots show progress too.
	fraction := float64(m.slots+min(m.keys, m.totalKeys)) / float64(max(1, m.totalSlots+m.totalKeys))
	m.reporter.report(Progress{Done: int64(e.Slots), Keys: m.unsent, Fraction: fraction, Note: e.Note, Key: e.Key, Stall: e.Stall, Checked: e.Checked})
	m.unsent, m.sent = 0, time.Now()
}

// keysToRepair returns the keys that are left in the slots of interrupted moves.
func keysToRepair(ctx context.Context, repairs []move.Repair) (keys int64) {
	for _, r := range repairs {
		if r.Finishes() {
			counts, _ := sample.Count(ctx, r.From, r.Slots) // the number only serves an estimate
			for _, n := range counts {
				keys += n
			}
		}
	}
	return keys
}
