package batch

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/plan"
	"github.com/slotmesh/slotmesh/routing"
)

// A writeSet holds some writes of a call, by slot.
type writeSet map[uint16]plan.Uses

// add adds entry i if it is a write.
func (w writeSet) add(o *Outcomes, i int) {
	if uses := w[o.cmd.slot(i)]; !o.cmd.repeatable(i) {
		uses.Add(o.useOf(i))
		w[o.cmd.slot(i)] = uses
	}
}

// addLost adds the writes with an unknown outcome. They may still run, so later pipelines must leave their keys alone.
func (w writeSet) addLost(o *Outcomes, positions iter.Seq[int]) {
	for i := range positions {
		if o.Outcome(i) == routing.Unknown {
			w.add(o, i)
		}
	}
}

func (w writeSet) conflicts(o *Outcomes, i int) bool {
	uses, ok := w[o.cmd.slot(i)]
	return ok && uses.Conflict(o.useOf(i))
}

var errBehindLostWrite = errors.New("an earlier write to its key has an unknown outcome, so the two could run out of order")

// avoid fails the entries that conflict with the lost writes in w, and returns the others.
func (w writeSet) avoid(o *Outcomes, parts []Part) (rest []Part) {
	if len(w) == 0 {
		return parts
	}
	for _, part := range parts {
		part.Keys = slices.DeleteFunc(slices.Clone(part.Keys), func(i int) bool {
			conflicts := w.conflicts(o, i)
			if conflicts {
				o.skip(Part{Slot: part.Slot, Keys: []int{i}}, "", errBehindLostWrite)
			}
			return conflicts
		})
		if len(part.Keys) > 0 {
			rest = append(rest, part)
		}
	}
	return rest
}

// useOf returns the keys of entry i.
func (o *Outcomes) useOf(i int) plan.Use {
	use := plan.Use{Writes: !o.cmd.repeatable(i)}
	if given := callersCommands(o.cmd); given != nil {
		use = command.UseOf(given.calls(i))
	}
	if len(use.Keys) == 0 {
		use.Keys = []string{o.Key(i)}
	}
	return use
}

// withEarlier tells the router which of the caller's commands have run before the round that gets ctx.
func (o *Outcomes) withEarlier(ctx context.Context) context.Context {
	given, done := callersCommands(o.cmd), o.done
	if len(done) == 0 {
		return ctx
	}
	return marks.WithEarlier(ctx, func(yield func(redis.Cmder) bool) {
		for _, i := range done {
			for _, cmd := range given.of(i) {
				if !yield(cmd) {
					return
				}
			}
		}
	})
}

// needsEarlier reports whether the rounds that get ctx need withEarlier.
func (o *Outcomes) needsEarlier(ctx context.Context) bool {
	return callersCommands(o.cmd) != nil && marks.Of(ctx).Idempotent
}

// noteDone adds entry i to o.done if it has run.
func (o *Outcomes) noteDone(i int) {
	if o.Outcome(i) == routing.Done {
		o.done = append(o.done, i)
	}
}

// unrepeatable returns the entries that must not run twice, even with Idempotent: the pops, and the writes that need an earlier
// write which has run.
func (o *Outcomes) unrepeatable() map[int]bool {
	given, found := callersCommands(o.cmd), make(map[int]bool)
	if given == nil {
		return nil
	}
	calls := func(yield func(int, command.Call) bool) {
		for i := range o.n {
			for call := range given.calls(i) {
				if call.Traits&command.Pop != 0 {
					found[i] = true
				}
				if !yield(i, call) {
					return
				}
			}
		}
	}
	for i := range command.CompoundPops(calls) {
		found[i] = true
	}
	done := writeSet{}
	for i := range o.n {
		if o.Outcome(i) == routing.Done {
			done.add(o, i)
		} else if uses := done[o.cmd.slot(i)]; uses.Precede(o.useOf(i)) {
			found[i] = true
		}
	}
	return found
}
