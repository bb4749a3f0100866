package routing

import (
	"context"
	"slices"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/plan"
)

// With Idempotent, the caller lets the whole call run twice, and not any part of it. So if a lost write depends on earlier writes that
// have their replies, these are replayed ahead of it: see plan.Replays. That is impossible for the writes of an earlier round of a
// batch, or an earlier stage of a pipeline. The lost write then fails.

// A replay is the ops of a plan.Group. Its last op is lost.
type replay []*operation

// checkEarlierRounds marks the lost writes that must not be repeated because of an earlier round of their call: they depend on one of
// its writes, or remove what it has read. It returns the writes of those rounds, or nil if that does not matter.
func (r *Router) checkEarlierRounds(ctx context.Context, open []*operation) *plan.Uses {
	earlier := marks.Of(ctx).Earlier
	if earlier == nil {
		return nil
	}
	lost := slices.DeleteFunc(slices.Clone(open), func(op *operation) bool {
		return !op.wasJustLost() || op.Flags&dispatch.Repeatable != 0
	})
	if len(lost) == 0 {
		return nil
	}
	written := new(plan.Uses)
	calls := func(yield func(int, command.Call) bool) {
		for cmd := range earlier {
			call := r.judge.Call(cmd)
			if use := call.Use(); use.Writes {
				written.Add(use)
			}
			if !yield(-1, call) {
				return
			}
		}
		for n, op := range lost {
			for call := range op.calls(&r.judge) {
				if !yield(n, call) {
					return
				}
			}
		}
	}
	for n := range command.CompoundPops(calls) {
		if n >= 0 {
			lost[n].describe()
			lost[n].traits |= command.Pop
		}
	}
	for _, op := range lost {
		if op.isIdempotent(ctx) && written.Precede(r.useOf(op)) {
			op.state().outOfOrder = true
		}
	}
	return written
}

// wasJustLost reports whether op has lost its reply in the current round.
func (op *operation) wasJustLost() bool {
	return op.unhandled && !op.res.executed && rules[op.res.fault].outcome == Unknown
}

// mayReplay reports whether op, which has run, may be sent again. `earlier` is from checkEarlierRounds.
func (op *operation) mayReplay(ctx context.Context, use plan.Use, earlier *plan.Uses) bool {
	if !op.res.executed || !op.isIdempotent(ctx) || op.Cmd.NoRetry() || op.Block != 0 {
		return false
	}
	if earlier == nil {
		return true
	}
	mayEndPop := (op.traits | command.Reads).MayHaveCompoundPop()
	return !mayEndPop && !earlier.Precede(use)
}

// reopenReplays inserts the ops that have run into `open`, each ahead of the next lost op of its group. It also returns them alone.
// If the policy has ended a lost op, it ends the rest of that group instead.
func (r *Router) reopenReplays(ctx context.Context, replays []replay, open []*operation) (all, reopened []*operation) {
	isOpen, ahead := make(map[*operation]bool), make(map[*operation][]*operation)
	for _, op := range open {
		isOpen[op] = true
	}
	for _, group := range replays {
		goesOn := !slices.ContainsFunc(group, func(op *operation) bool { return !op.res.executed && !isOpen[op] })
		from := 0
		for n, op := range group {
			switch {
			case op.res.executed:
				continue
			case goesOn:
				ahead[op] = group[from:n]
			case isOpen[op]:
				isOpen[op], op.retry.outOfOrder = false, true
				r.stop(ctx, op, nextStep{Outcome: Unknown})
			}
			from = n + 1
		}
	}
	for _, lost := range open {
		if !isOpen[lost] {
			continue
		}
		for _, op := range ahead[lost] {
			op.shareFate(lost)
		}
		all, reopened = append(append(all, ahead[lost]...), lost), append(reopened, ahead[lost]...)
	}
	return all, reopened
}

// shareFate gives op, which has run, the state of an op that has lost its reply and waits for its retry.
func (op *operation) shareFate(lost *operation) {
	s := *lost.retry
	s.account, s.load, s.scripts, s.missingCode, s.reloaded, s.block = slices.Clone(s.account), nil, nil, nil, false, blockState{}
	op.reset()
	op.res, op.retry = lost.res, &s
}
