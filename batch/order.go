package batch

import (
	"errors"
	"iter"
	"slices"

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

// useOf returns the keys of entry i. A command whose keys are unknown may use any key of its slot.
func (o *Outcomes) useOf(i int) plan.Use {
	given := callersCommands(o.cmd)
	use := plan.Use{Writes: !o.cmd.repeatable(i)}
	if given == nil {
		use.Keys = []string{o.Key(i)}
		return use
	}
	for args := range given.args(i) {
		positions, err := routing.Keys(args)
		use.AllKeys = use.AllKeys || err != nil
		for _, at := range positions {
			key, err := routing.ArgText(args[at])
			use.Keys, use.AllKeys = append(use.Keys, key), use.AllKeys || err != nil
		}
	}
	use.AllKeys = use.AllKeys || len(use.Keys) == 0
	return use
}
