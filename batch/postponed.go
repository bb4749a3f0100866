package batch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// minPass tells sendPostponed when to stop. sendPostponed retries keys in several passes, which get shorter as the
// deadline approaches. After a pass that took less than minPass, the next pass is the last one.
const minPass = 100 * time.Millisecond

// sendPostponed retries the postponed keys at the end of a call. A key is postponed if its master was unavailable and
// the call went on with the other keys.
//
// If the postponed keys belong to several masters, one master that stays down must not use up all the remaining time.
// So sendPostponed goes over the keys in several passes, and waits only for a limited time in each. Only the last pass
// waits until the deadline.
//
// Outcomes.Retry can restrict the call to some keys by passing their `positions`, in ascending order. Other keys are
// then not sent, even if they are still marked as postponed. If `positions` is nil, all postponed keys are sent.
func (o *Outcomes) sendPostponed(ctx context.Context, x Executor, positions []int) {
	doubts := make(map[int]failure)
	for mayPostpone := true; ; {
		var again []int
		for i, f := range o.failed {
			if _, chosen := slices.BinarySearch(positions, i); !f.postponed() || positions != nil && !chosen {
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
			o.failed[i] = f // the retry did not run, but an earlier attempt may have run: keep the outcome Unknown
			o.setCommandErr(i)
		}
	}
}

// sendPass retries the keys at the given positions. These keys were postponed, that is, put off until the end of the
// call. sendPass returns true if this pass was the last one. The last pass does not postpone keys again: it waits for
// their nodes until the deadline.
func (o *Outcomes) sendPass(ctx context.Context, x Executor, positions []int, mayPostpone bool) (last bool) {
	mem := planMemories.Get().(*planMemory)
	defer mem.recycle()
	p := o.plan(x, positions, mem)
	o.cmd.dropOverwritten(p.parts)
	r := o.rounds(&p)
	last = !mayPostpone || r.single() || len(p.groups) == 1
	if !last {
		ctx = routing.ShareWait(ctx)
	}
	o.sendRounds(ctx, x, &r, mem, nil)
	return last
}

// postponed reports whether the key will be sent again at the end of the call.
func (f failure) postponed() bool {
	return routing.IsPostponed(f.err) || errors.Is(f.err, errBehindPostponed)
}

// postponedSlots is the set of slots that have a postponed key. A postponed key is retried at the end of the call.
// If the order of commands matters, later keys in the same slot must wait for this retry.
type postponedSlots map[uint16]bool

// errBehindPostponed is the error of a key that was not sent, because an earlier key in the same slot is waiting for
// its retry. The key keeps this error until the end of the call, when both keys are retried.
var errBehindPostponed = errors.New("an earlier command for the slot still waited for its node")

// add looks for parts that contain a postponed key, and adds their slots to the set.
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
