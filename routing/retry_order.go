package routing

import (
	"context"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/slotmap"
)

// awaitDue waits until at least one of the unfinished ops may be sent again. It returns the ops that may be sent now.
func (r *Router) awaitDue(ctx context.Context, open []*Op) (due []*Op, err error) {
	var changed <-chan struct{}
	for {
		due, wake := r.due(open)
		switch {
		case len(due) > 0:
			return due, nil
		case changed == nil: // subscribe to cluster changes, then check the ops again so that no change is missed
			changed = r.changes.next()
			continue
		}
		if err := r.wait(ctx, wake, changed); err != nil {
			return nil, err
		}
		changed = nil
	}
}

// slotOrder is used to keep the ops of one slot in order.
type slotOrder struct {
	target  string // redirection target of the slot's first op, or ""
	blocked bool   // an earlier op must wait, and later ops must not overtake it
}

// due returns the ops that can be sent now. If there are none, it returns the time to check again.
//
// An op is held back in any of these cases:
//   - Its pause is not over. A change in the cluster can end the pause early.
//   - An earlier op for the same slot is held back.
//   - An earlier op for the same slot goes to another node.
func (r *Router) due(open []*Op) (due []*Op, wake time.Time) {
	now := time.Now()
	slots := r.SlotMap()
	orders := make(map[int]slotOrder)
	for _, op := range open {
		s := op.state()
		order, behind := orders[op.Slot]
		if !behind || op.Slot == AnySlot {
			order = slotOrder{target: s.target}
		}
		if s.notBefore.After(now) && op.hasChanged(slots) {
			s.notBefore, s.fresh = now, s.retries
		}
		switch {
		case s.notBefore.After(now):
			order.blocked = true
			if wake.IsZero() || s.notBefore.Before(wake) {
				wake = s.notBefore
			}
		case s.target != order.target:
			order.blocked = true
		case !order.blocked:
			due = append(due, op)
		}
		orders[op.Slot] = order
	}
	return due, wake
}

// hasChanged reports whether a retry now has a better chance than the last attempt: either the node has recovered, or
// the slot map names another node.
func (op *Op) hasChanged(slots *slotmap.Map) bool {
	s := op.retry
	switch r := &rules[op.res.fault]; {
	case !r.retry || r.ofKeys:
		return false
	case s.node != nil && s.node.Recoveries.Load() != s.recovered:
		return true
	case s.target != "" || op.Slot == AnySlot:
		return false
	case r.anyMap, s.node != nil && s.node.Replica:
		return slots != s.routed
	default:
		return slots.Master(uint16(op.Slot)) != s.routed.Master(uint16(op.Slot))
	}
}

// markOvertaken keeps the commands of a slot in order. If a write got NOREPLICAS and a later command for the same slot
// has already run, the write must not be retried. markOvertaken marks such writes. Pass all ops that have an error.
//
// For example, take a pipeline of SET and GET for one key. The node rejects the SET with NOREPLICAS, but runs the GET
// and returns the old value. If a retry of the SET succeeded, the pipeline would report no error, although the
// commands ran in the wrong order.
func markOvertaken(all round, failed []*Op) {
	if !slices.ContainsFunc(failed, lacksReplicas) {
		return
	}
	ran := make(map[int]bool) // slots in which a command later in the pipeline has run; the commands are visited last to first
	visit := func(slot int, op *Op) {
		if op == nil || op.res.executed {
			ran[slot] = true
		} else if ran[slot] && lacksReplicas(op) {
			op.state().overtaken = true
		}
	}
	switch all := all.(type) { // a batchRound needs no check, because it does not mix reads and writes
	case *commandRound:
		ops := make(map[int32]*Op, len(failed))
		for _, op := range failed {
			ops[op.at] = op
		}
		for _, q := range slices.Backward(all.all) {
			visit(int(q.slot), ops[q.at])
		}
	case *opRound:
		for _, op := range slices.Backward(*all) {
			visit(op.Slot, op)
		}
	}
}

func lacksReplicas(op *Op) bool { return op.res.fault == FaultNoReplicas }
