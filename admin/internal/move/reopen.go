package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

const sourceChanged = "a source has stopped, restarted or failed over while slots were open"

// reopen marks the open slots as migrating at a master that has replaced their source. A replica of Redis does not
// inherit this mark, and without it reports the moved keys as missing. So reopen comes before any diagnosis.
func (m *Mover) reopen(ctx context.Context, t Transfer) {
	m.audit.suspectDeleted(sourceChanged)
	slots := slices.DeleteFunc(slices.Clone(t.Slots), func(slot uint16) bool { return t.From.Migrating[slot] != "" })
	_ = setSlots(ctx, t.From, slots, "MIGRATING", t.To.ID) // the repair of these slots retries it
}

// followSource runs after an error in open slots. It waits until the source answers as a master, or a replica takes
// over. The next survey would be late, because it waits for the other transfers and for a source that hangs.
func (p *pair) followSource(ctx context.Context) {
	replicas := p.cluster.Replicas(p.from)
	if len(replicas) == 0 {
		return
	}
	_ = retry.Any(ctx, append(replicas, p.from), func(untilFirst context.Context, _ int, n *survey.Node) error {
		return retry.Do(untilFirst, min(2*p.nodeTimeout, p.Surveyor.Patience), func() error {
			now, err := n.Refresh(untilFirst, false)
			if err != nil || !now.IsMaster() {
				return cmp.Or(err, fmt.Errorf("no replica has replaced the source %v", p.from))
			}
			if n != p.from {
				p.reopen(ctx, Transfer{now, p.to, p.lastOpened})
			}
			return nil
		})
	})
}

// reopenAll handles the failovers that followSource has not seen.
func (m *Mover) reopenAll(ctx context.Context, c *survey.Cluster) {
	for _, to := range c.Masters() {
		for slot, source := range to.Importing {
			from := c.Owner[slot]
			if replaced := from.Up() && from != to && from.ID != source; replaced && m.history.hasOpened(slot) {
				m.reopen(ctx, Transfer{from, to, []uint16{slot}})
			}
		}
	}
}
