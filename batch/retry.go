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
//     if a later "SET k 2" may have run. For a command with several keys, Retry checks each of them.
//
// If an earlier attempt of a key may have run, its outcome never changes to NotExecuted.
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
	unknown := make(map[int]error)
	for _, i := range again {
		if f := o.failed[i]; f.outcome == routing.Unknown {
			unknown[i] = f.err
		}
		delete(o.failed, i)
	}
	o.send(ctx, x, again)
	for i, earlier := range unknown {
		if o.Outcome(i) == routing.NotExecuted {
			o.keepUnknown(i, earlier)
		}
	}
	return o.err()
}

// keepUnknown changes the outcome of key i from NotExecuted back to Unknown. It is called if a retry was certainly not
// executed, but the attempt before it may have been. `earlier` is the error of that attempt.
func (o *Outcomes) keepUnknown(i int, earlier error) {
	err := routing.Error{Op: o.op, Slot: int(o.cmd.slot(i)), Err: o.failed[i].err}
	if e, ok := err.Err.(*routing.Error); ok {
		err = *e
	}
	if e, ok := earlier.(*routing.Error); ok {
		earlier = e.Err
	}
	if e, ok := earlier.(retriedError); ok {
		earlier = e.earlier // unwrap, so that the error does not grow with each call of Retry
	}
	err.Outcome, err.Err = routing.Unknown, retriedError{err.Err, earlier}
	o.failed[i] = failure{&err, routing.Unknown}
	o.setCommandErr(i)
}

// A retriedError holds two errors. The field `last` is the error of a retry that did not run. The field `earlier` is
// the error of an earlier attempt, which may have run.
type retriedError struct{ last, earlier error }

func (e retriedError) Error() string {
	return fmt.Sprintf("%v; an earlier attempt ended in: %v", e.last, e.earlier)
}

func (e retriedError) Unwrap() []error { return []error{e.last, e.earlier} }

// safeToRepeat returns the positions of the failed keys that may be sent again, in ascending order.
func (o *Outcomes) safeToRepeat(ctx context.Context) (again []int) {
	twice := routing.IsIdempotent(ctx)
	writes := o.lastWrites()
	for i, f := range o.failed {
		may := f.outcome == routing.NotExecuted || f.outcome == routing.Unknown && (twice || o.cmd.repeatable(i))
		if may && (writes == nil || !writes[o.cmd.slot(i)].after(i, o.keysOf(i))) {
			again = append(again, i)
		}
	}
	slices.Sort(again)
	return again
}

// slotWrites records where in a call the last writes to one slot are. Each number is a position in the call.
//
// 0 can also mean "no write". The two meanings need not be distinguished, because the only question is whether a write
// comes after a given position.
type slotWrites struct {
	last        int            // position of the last write to any key of the slot
	lastUnknown int            // position of the last write whose keys are not known
	lastOf      map[string]int // for each key, the position of the last write to it
}

// after reports whether an entry after position i may have written one of the keys. An empty list means
// that the keys are not known. Any later write to the slot then counts.
func (w *slotWrites) after(i int, keys []string) bool {
	if len(keys) == 0 {
		return w.last > i
	}
	return w.lastUnknown > i || slices.ContainsFunc(keys, func(key string) bool { return w.lastOf[key] > i })
}

// lastWrites finds the positions of the last writes in each slot that has a failed key. It ignores writes that
// certainly did not run.
//
// It returns nil if the order of writes does not matter. It also returns nil if the call is one atomic command,
// because such a command is sent again as a whole.
func (o *Outcomes) lastWrites() map[uint16]*slotWrites {
	if len(o.failed) == 0 || !o.cmd.ordered() || o.oneCommand {
		return nil
	}
	slots := make(map[uint16]*slotWrites)
	for i := range o.failed {
		if slot := o.cmd.slot(i); slots[slot] == nil {
			slots[slot] = &slotWrites{lastOf: make(map[string]int)}
		}
	}
	for i := range o.n {
		w := slots[o.cmd.slot(i)]
		if w == nil || o.cmd.repeatable(i) || o.Outcome(i) == routing.NotExecuted {
			continue
		}
		w.last = i
		keys := o.keysOf(i)
		if len(keys) == 0 {
			w.lastUnknown = i
		}
		for _, key := range keys {
			w.lastOf[key] = i
		}
	}
	return slots
}

// keysOf returns all keys of entry i. If the entry is a command that was passed to Do, its keys may be unknown. keysOf
// then returns nil.
func (o *Outcomes) keysOf(i int) (keys []string) {
	given, ok := o.cmd.(*commands)
	if !ok {
		return []string{o.Key(i)}
	}
	args := given.ops[i].Cmd.Args()
	positions, err := routing.Keys(args)
	if err != nil {
		return nil
	}
	for _, at := range positions {
		key, err := routing.ArgText(args[at])
		if err != nil {
			return nil
		}
		keys = append(keys, key)
	}
	return keys
}
