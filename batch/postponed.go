package batch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// minPass is the shortest useful duration of one pass of sendPostponed. Passes get shorter as the deadline approaches.
// After a pass that took less than minPass, the next pass is the last.
const minPass = 100 * time.Millisecond

// sendPostponed runs at the end of a call. It retries the postponed keys: those that were put aside because their
// master was unavailable.
//
// If these keys belong to several masters, it retries them in several passes. Each pass has a time limit, so that one
// master cannot use up all the time. Only the last pass waits until the deadline.
func (o *Outcomes) sendPostponed(ctx context.Context, x Executor) {
	doubts := make(map[int]failure)
	for mayPostpone := true; ; {
		var again []int
		for i, f := range o.failed {
			if !f.postponed() {
				continue
			}
			if f.outcome == routing.Unknown {
				doubts[i] = f
			}
			again = append(again, i)
			delete(o.failed, i)
		}
		if len(again) == 0 {
			break
		}
		slices.Sort(again)
		begun := time.Now()
		if last := o.sendPass(ctx, x, again, mayPostpone); last {
			break
		}
		mayPostpone = time.Since(begun) >= minPass
	}
	for i, f := range doubts {
		if o.Outcome(i) == routing.NotExecuted {
			o.failed[i] = f // The retry was not executed, but an earlier attempt may have been. Report the outcome of the earlier attempt.
			o.setCommandErr(i)
		}
	}
}

// sendPass retries the postponed keys at the given positions, and reports whether this was the last pass. The last
// pass waits until the deadline instead of postponing keys again.
func (o *Outcomes) sendPass(ctx context.Context, x Executor, positions []int, mayPostpone bool) (last bool) {
	mem := planMemories.Get().(*planMemory)
	defer mem.recycle()
	p := o.plan(x, positions, mem)
	o.cmd.dropOverwritten(p.parts)
	r := o.rounds(&p)
	if last = !mayPostpone || r.single() || len(p.groups) == 1; !last {
		ctx = routing.ShareWait(ctx)
	}
	o.sendRounds(ctx, x, &r, mem, nil)
	return last
}

// The method `postponed` reports whether the key will be sent again at the end of the call.
func (f failure) postponed() bool {
	return routing.IsPostponed(f.err) || errors.Is(f.err, errBehindPostponed)
}

// postponedSlots is the set of slots that have a postponed key. A postponed key is retried at the end of the call.
// If the order of commands matters, later keys in the same slot must wait for this retry.
type postponedSlots map[uint16]bool

// errBehindPostponed is the temporary error of a key that waits for a postponed key in the same slot.
var errBehindPostponed = errors.New("an earlier command for the slot still waited for its node")

// add adds the slots of the parts that have a postponed key.
func (l *postponedSlots) add(o *Outcomes, parts []Part) {
	if *l == nil {
		*l = make(postponedSlots)
	}
	for _, part := range parts {
		for _, i := range part.Keys {
			if o.failed[i].postponed() {
				(*l)[part.Slot] = true
			}
		}
	}
}

// holdBack marks all keys in postponed slots as not executed. It returns the remaining parts.
func (l postponedSlots) holdBack(o *Outcomes, parts []Part) (rest []Part) {
	if len(l) == 0 {
		return parts
	}
	for _, part := range parts {
		if !l[part.Slot] {
			rest = append(rest, part)
			continue
		}
		o.skip(part, "", errBehindPostponed)
	}
	return rest
}
