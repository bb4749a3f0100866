package batch

import (
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/routing"
)

// Retry resends the failed keys that are safe to repeat, and updates the result. Reads are always safe to repeat.
// Writes are safe if they certainly did not run. If some keys still fail, the error is a *PartialError.
//
// The following are not retried and keep their errors:
//
//   - Writes that may have run. To retry them anyway, mark ctx with slotmesh.Idempotent. They may then run twice.
//   - Requests that ran and were answered with an error, such as WRONGTYPE.
//   - Entries of [Do] and [JSONMSet] that could undo a later write. For example, a failed "SET k 1" is not retried
//     if a later "SET k 2" may have run.
//
// The result must not be used by other goroutines while Retry runs.
func (o *Outcomes) Retry(ctx context.Context, x Executor) error {
	if err := o.opts.check(ctx, x); err != nil {
		return fmt.Errorf("%s: %w", o.op, err)
	}
	again := o.safeToRepeat(ctx)
	if len(again) == 0 {
		return o.err()
	}
	for _, i := range again {
		delete(o.failed, i)
	}
	o.send(ctx, x, again)
	return o.err()
}

// safeToRepeat returns the positions of the failed keys that may be sent again, in ascending order.
func (o *Outcomes) safeToRepeat(ctx context.Context) (again []int) {
	twice := routing.IsIdempotent(ctx)
	overtaken := o.lastWrites()
	for i, f := range o.failed {
		may := f.outcome == routing.NotExecuted || f.outcome == routing.Unknown && (twice || o.cmd.repeatable(i))
		if last, ok := overtaken[o.Key(i)]; may && (!ok || last <= i) {
			again = append(again, i)
		}
	}
	slices.Sort(again)
	return again
}

// lastWrites maps each failed key to the position of its last write. It ignores writes that certainly did not run.
// The result is nil if the order of writes does not matter.
func (o *Outcomes) lastWrites() map[string]int {
	if len(o.failed) == 0 || !o.cmd.ordered() {
		return nil
	}
	wanted := make(map[string]bool)
	for i := range o.failed {
		wanted[o.Key(i)] = true
	}
	last := make(map[string]int)
	for i := range o.n {
		if key := o.Key(i); wanted[key] && !o.cmd.repeatable(i) && o.Outcome(i) != routing.NotExecuted {
			last[key] = i
		}
	}
	return last
}
