package plan

import (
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
// get a write before it gets an earlier read of the same pipeline. For keys, see markConflicts.
//
// go-redis uses replicas only for a pipeline that has nothing but reads, and programs rely on that.
func Reads(cmds []Command, rules Rules, keys func(i int) []string) Placement {
	switch {
	case rules.SparesMasters:
		markConflicts(cmds, keys)
		return AsChosen
	case has(cmds, Write):
		return AtMasters
	case has(cmds, NoAccess) && !rules.ReplicasRunAll:
		return AtAvailableMasters
	default:
		return AsChosen
	}
}

// markConflicts sets Command.Conflicts for each read that has a key in common with a write. keys(i) returns the keys of
// command i. A read or a write without keys, such as DBSIZE or FLUSHALL, concerns all keys.
func markConflicts(cmds []Command, keys func(i int) []string) {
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
