package move

import (
	"context"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

const (
	// Limits on what moves key by key between two checks of the audit.
	groupSlots = 128
	groupKeys  = 4000

	// Limits on the slots with keys that are open at once. An open slot refuses multi-key commands, and a failover of
	// its source hides the keys that have moved. But opening and closing takes longer than moving a few keys, so small
	// slots share these steps. make bench ARGS='-only ^ops.reshard -v' shows both effects.
	openSlots = 4
	openKeys  = 256
)

// A group is a list of slots with the numbers of their keys.
type group struct {
	slots  []uint16
	counts []int64 // for each slot, before it opens
	keys   int64   // the sum of counts
	next   *group  // the group that moves after this one, or nil
}

// split returns groups of at most maxSlots slots and maxKeys keys. A slot with more keys is a group of its own.
func (g group) split(maxSlots int, maxKeys int64) (groups []group) {
	for slots, counts := g.slots, g.counts; len(slots) > 0; {
		n, keys := sample.Fit(counts[:min(len(counts), maxSlots)], maxKeys)
		groups = append(groups, group{slots: slots[:n], counts: counts[:n], keys: keys})
		slots, counts = slots[n:], counts[n:]
	}
	return groups
}

// parts divides g into the slots that open together. All empty slots form one part, so that they keep no other slot open.
func (g group) parts() []group {
	var filled, empty group
	for i, count := range g.counts {
		kind := &filled
		if count == 0 {
			kind = &empty
		}
		kind.slots, kind.counts = append(kind.slots, g.slots[i]), append(kind.counts, count)
	}
	return append(filled.split(openSlots, openKeys), empty.split(groupSlots, 0)...)
}

// count returns a group of the slots, with the keys that the source has in them.
func (p *pair) count(ctx context.Context, slots []uint16) (group, error) {
	counts, err := sample.Count(ctx, p.from, slots)
	return group{slots: slots, counts: counts, keys: sum(counts)}, err
}

// inGroups splits slots into groups, and calls f for each group.
func (p *pair) inGroups(ctx context.Context, slots []uint16, maxSlots int, maxKeys int64, f func(context.Context, group) error) error {
	all, err := p.count(ctx, slots)
	if err != nil {
		return err
	}
	return p.eachGroup(ctx, all.split(maxSlots, maxKeys), f)
}

func (p *pair) eachGroup(ctx context.Context, groups []group, f func(context.Context, group) error) error {
	for i, g := range groups {
		if i+1 < len(groups) {
			g.next = &groups[i+1]
		}
		if err := f(ctx, g); err != nil {
			return err
		}
		p.advance(len(g.slots))
		if p.leftOpen.Load() {
			break
		}
	}
	return nil
}

func (p *pair) advance(slots int) {
	if slots > 0 {
		p.advanced.Store(true)
		p.Report(Event{Slots: slots})
	}
}
