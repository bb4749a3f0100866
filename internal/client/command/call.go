package command

import (
	"iter"
	"slices"

	"github.com/slotmesh/slotmesh/internal/client/plan"
)

// A Call is one use of a command. See Judge.Call.
type Call struct {
	*Info
	Args   []any
	Traits Traits
}

// Keys yields the keys of c, as far as they are known.
func (c Call) Keys(yield func(key string) bool) {
	positions, _ := c.AppendKeys(nil, c.Args) // the server rejects a malformed command
	for _, at := range positions {
		if !yield(Text(c.Args[at])) {
			return
		}
	}
}

// Use returns the data that c touches.
func (c Call) Use() plan.Use { return UseOf(slices.Values([]Call{c})) }

// UseOf returns the data that the commands of a transaction touch.
func UseOf(calls iter.Seq[Call]) (use plan.Use) {
	for c := range calls {
		writes := c.Flags&ReadOnly == 0
		namespace := ""
		if c.Name == "spublish" { // a channel is not the key of the same name
			namespace = "\x00channel "
		}
		for key := range c.Keys {
			use.Keys = append(use.Keys, namespace+key)
		}
		use.AllKeys = use.AllKeys || c.hidesKeys || UsesAllKeys(c.Name)
		use.Writes = use.Writes || writes
		use.Depends = use.Depends || (writes && !c.assigns())
	}
	slices.Sort(use.Keys)
	use.Keys = slices.Compact(use.Keys)
	return use
}

// UsesAllKeys reports whether the command with this name concerns all keys of its node.
func UsesAllKeys(name string) bool {
	return name == "flushall" || name == "flushdb" || name == "swapdb" || name == "dbsize" || name == "keys"
}

// assigns reports whether c is one of the assigningWrites, without a condition. A value that looks like a condition counts as one.
func (c Call) assigns() bool {
	return c.Traits&assigns != 0 && !slices.ContainsFunc(c.Args[min(2, len(c.Args)):], func(arg any) bool {
		return slices.ContainsFunc(conditions, func(condition string) bool { return isWord(arg, condition) })
	})
}

// CompoundPops yields the numbers of the calls that are pops because of the commands around them:
//   - A command that removes data from a key which an earlier one has read, as in LRANGE and LTRIM. In a transaction, SET counts too.
//   - A transaction that removes data while keys are watched, because its reply says whether the caller owns what it has read.
//
// Ask Traits.MayHaveCompoundPop first, which is much cheaper.
func CompoundPops(calls iter.Seq2[int, Call]) iter.Seq[int] {
	return func(yield func(int) bool) {
		read := make(map[string]bool)
		for n, c := range calls {
			pops, removes, reads := c.Traits.claims(), c.Traits.removesReadData(), c.Traits&Reads != 0
			if reads || (removes && len(read) > 0) {
				for key := range c.Keys {
					pops = pops || (removes && read[key])
					if reads {
						read[key] = true
					}
				}
			}
			if pops && !yield(n) {
				return
			}
		}
	}
}

// MayHaveCompoundPop reports whether CompoundPops may find anything among commands that together have the traits t.
func (t Traits) MayHaveCompoundPop() bool { return t.claims() || (t&Reads != 0 && t.removesReadData()) }

func (t Traits) claims() bool { return t.hasAll(Removes | InTransaction | Watching) }

func (t Traits) removesReadData() bool { return t&Removes != 0 || t.hasAll(Replaces|InTransaction) }

func (t Traits) hasAll(traits Traits) bool { return t&traits == traits }
