package plan

import (
	"context"
	"slices"
)

// Access says what a command does to the data.
type Access uint8

const (
	NoAccess Access = iota // for example INFO or PUBLISH
	Read
	Write // also a script, function or module command that may write
)

// A Placement says where the reads of a pipeline run.
type Placement uint8

const (
	// AsChosen sends the reads where the caller has chosen, except those with Command.Conflicts.
	AsChosen Placement = iota
	// AtAvailableMasters sends them to a replica only while its master is unavailable.
	AtAvailableMasters
	// AtMasters sends them to the masters.
	AtMasters
)

// Reads decides where the reads of a pipeline run, if the caller allows replicas. A replica may be behind its master, or
// get a write before it gets an earlier read of the same pipeline. For keys, see MarkConflicts.
//
// go-redis uses replicas only for a pipeline that has nothing but reads, and programs rely on that.
func Reads(cmds []Command, rules Rules, keys func(i int) []string) Placement {
	switch {
	case rules.SparesMasters:
		MarkConflicts(cmds, keys)
		return AsChosen
	case has(cmds, Write):
		return AtMasters
	case has(cmds, NoAccess) && !rules.ReplicasRunAll:
		return AtAvailableMasters
	default:
		return AsChosen
	}
}

// MarkConflicts sets Command.Conflicts for each read that has a key in common with a write. keys(i) returns the keys of
// command i. A read or a write without keys, such as DBSIZE or FLUSHALL, concerns all keys.
func MarkConflicts(cmds []Command, keys func(i int) []string) {
	if !has(cmds, Write) || !has(cmds, Read) {
		return
	}
	var written Uses
	for i, c := range cmds {
		if c.Access == Write {
			own := keys(i)
			written.Add(Use{Keys: own, AllKeys: len(own) == 0, Writes: true})
		}
	}
	for i, c := range cmds {
		if c.Access == Read {
			own := keys(i)
			cmds[i].Conflicts = written.Conflict(Use{Keys: own, AllKeys: len(own) == 0})
		}
	}
}

func has(cmds []Command, access Access) bool {
	return slices.ContainsFunc(cmds, func(c Command) bool { return c.Access == access })
}

type placedKey struct{}

// WithPlaced marks the context of a pipeline that is one part of a larger call, whose reads were placed as a whole. The map
// has the command.Identity of each command of the pipeline, and says whether it must run at the master. Hooks may send others
// with this context.
func WithPlaced(ctx context.Context, atMaster map[any]bool) context.Context {
	return context.WithValue(ctx, placedKey{}, atMaster)
}

// Placed returns the map of WithPlaced, or nil.
func Placed(ctx context.Context) map[any]bool {
	atMaster, _ := ctx.Value(placedKey{}).(map[any]bool)
	return atMaster
}

type manyCallersKey struct{}

// WithManyCallers marks the context of a pipeline that an auto-pipeliner has collected. One caller's write must not take
// the reads of all others from the replicas.
func WithManyCallers(ctx context.Context) context.Context {
	return context.WithValue(ctx, manyCallersKey{}, true)
}

// HasManyCallers reports whether ctx comes from WithManyCallers.
func HasManyCallers(ctx context.Context) bool { return ctx.Value(manyCallersKey{}) != nil }

type unhedgedKey struct{}

// WithoutHedge marks the context of a pipeline whose reads must come from the masters while these are available.
func WithoutHedge(ctx context.Context) context.Context {
	return context.WithValue(ctx, unhedgedKey{}, true)
}

// MayHedge reports whether ctx lacks the mark of WithoutHedge.
func MayHedge(ctx context.Context) bool { return ctx.Value(unhedgedKey{}) == nil }
