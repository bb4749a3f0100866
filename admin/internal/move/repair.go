package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// A Repair finishes or undoes an interrupted slot migration, or moves stray keys back to the owner of their slot.
type Repair struct {
	Transfer
	kind repairKind
}

type repairKind int

// These are the kinds of repair, in the order in which they run.
const (
	markStrays repairKind = iota // set IMPORTING on the node From, which has stray keys, so that a later run can find and repair the slot
	closeSlots                   // clear a leftover MIGRATING or IMPORTING state on the node From
	returnKeys                   // move stray keys back to the slot's owner, the node To
	finishMove                   // complete the migration; the field From is the current owner
)

// Finishes reports whether the repair changes the owner of its slots.
func (r Repair) Finishes() bool { return r.kind == finishMove }

// Reveals reports whether the repair handles stray keys. These are keys on a node that does not own their slot.
// Clients cannot see them until they are moved back to the owner.
func (r Repair) Reveals() bool { return r.kind == returnKeys || r.kind == markStrays }

// String describes the repair as a step of a plan.
func (r Repair) String() string {
	switch slots := slotset.Describe(r.Slots); r.kind {
	case finishMove:
		return fmt.Sprintf("finish the move of %s from %v to %v", slots, r.From, r.To)
	case closeSlots:
		return fmt.Sprintf("close %s at %v", slots, r.From)
	default:
		return fmt.Sprintf("return the stray keys that %v has in %s to the owner", r.From, slots)
	}
}

func (m *Mover) repair(ctx context.Context, c *survey.Cluster, r Repair) error {
	// Check these slots for stray keys again in the next round. A client may write a key just before the repair
	// clears the migration state.
	m.suspects = union(m.suspects, r.Slots)
	switch r.kind {
	case markStrays:
		return setSlots(ctx, r.From, r.Slots, "IMPORTING", r.To.ID)
	case closeSlots:
		return setSlots(ctx, r.From, r.Slots, "STABLE")
	}
	p, err := m.newPair(ctx, c, r.Transfer)
	if err != nil {
		return err
	}
	if r.kind == returnKeys {
		return p.returnKeys(ctx, r.Slots)
	}
	if err := cmp.Or(p.checkLastSlots(ctx, r.Slots), member.CopyFunctions(ctx, r.From, r.To)); err != nil {
		return err
	}
	if slices.ContainsFunc(r.Slots, func(slot uint16) bool { return !m.history.hasOpened(slot) }) {
		m.audit.leaveUnchecked("whether the last MIGRATE of the interrupted move failed, and has left a copy of a key that a client then deleted")
		if r.From.Info["errorstat_IOERR"] != "" {
			m.audit.suspectDeleted("an earlier move was interrupted, and a MIGRATE of its source has lost its reply")
		}
	}
	// The next round checks the arrival. To stop between two groups would leave slots open.
	if err := m.audit.expectRest(ctx, c, r.Transfer); err != nil {
		return err
	}
	if err := p.open(ctx, r.Slots); err != nil {
		return err
	}
	if err := p.keepReplicas(ctx); err != nil {
		return err
	}
	return p.inGroups(ctx, r.Slots, groupSlots, groupKeys, func(ctx context.Context, g group) error {
		if err := p.empty(ctx, g, nil); err != nil {
			return err
		}
		return p.close(ctx)
	})
}

// returnKeys moves stray keys to the owner of their slot. It first marks the slot as importing on the node that has
// the stray keys. This is needed because a node refuses MIGRATE for a slot that it neither owns nor imports.
func (p *pair) returnKeys(ctx context.Context, slots []uint16) error {
	p.returning = true
	if !p.SetAsideStrays {
		accepted, err := p.CheckStrays(ctx, Transfer{p.from, p.to, slots})
		if err != nil {
			return retry.Finalf("%w", err)
		}
		if !accepted {
			p.audit.suspectDeleted("stray keys were returned to their owner, and a DEL had no effect while they were hidden")
		}
	}
	return p.inGroups(ctx, slots, groupSlots, groupKeys, func(ctx context.Context, g group) error {
		if err := setSlots(ctx, p.from, g.slots, "IMPORTING", p.to.ID); err != nil {
			return err
		}
		if err := p.drain(ctx, g, nil); err != nil {
			return err
		}
		return setSlots(ctx, p.from, g.slots, "STABLE")
	})
}

func union(a, b []uint16) []uint16 { return slotset.Expand(slotset.Ranges(slices.Concat(a, b))) }

func without(a, b []uint16) []uint16 {
	ranges := slotset.Ranges(b)
	return slices.DeleteFunc(slices.Clone(a), func(slot uint16) bool { return slotset.Contains(ranges, slot) })
}
