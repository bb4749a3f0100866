// Package command describes the commands of redis-server 7.0.15. It has a table of all
// commands. With this table it checks the command name and the number of arguments of a
// request, finds the keys in the request, and replies to COMMAND.
//
//	spec, err := table.Find(args)  // on error reply "ERR "+err.Error()
//	keys = spec.Keys(args, keys[:0]) // the keys decide which node serves the request
//
// The package does not execute commands. All functions are safe for concurrent use.
package command

//go:generate go run -tags integration ./internal/gentable -addr $REDIS_ADDR

// A Spec describes one command or subcommand. There is exactly one Spec for each command, so
// callers may keep pointers and compare them. A Spec must not be changed.
type Spec struct {
	// Name is the name in lower case. The name of a subcommand begins with its container
	// command: "cluster|slots".
	Name string

	// Arity is the number of arguments, including the name of the command and of the
	// subcommand. If Arity is negative, -Arity is the minimum number.
	Arity int

	Flags Flags

	// First, Last and Step define the positions of the keys. A negative Last counts from the
	// end of the request. All three are 0 if the command has no keys or if the positions vary.
	First, Last, Step int

	// Categories are the ACL categories without "@". Tips are hints for clients. Both lists
	// are separated by spaces and have the same order as in Redis.
	Categories, Tips string

	KeySpecs    []KeySpec
	Subcommands []Spec // sorted by name; empty unless this is a container command

	keyFinder keyFinder // set by newTable
}

// Keyed reports whether the command can have keys or shard channels. Only such commands and EXEC can be redirected.
// EXEC is routed by the keys of the queued commands.
func (s *Spec) Keyed() bool { return s.Flags.Has(MovableKeys) || len(s.KeySpecs) > 0 }

// A KeySpec describes a group of keys in a command: where they are, and how they are used. The Redis documentation
// calls this a "key specification".
//
// The start of the group is one of:
//   - args[Index]
//   - the argument after Keyword (searched from args[From], backwards if From is negative)
//   - unknown, if neither Index nor Keyword is set
//
// The number of keys is one of:
//   - the value of an argument, if Counted is set
//   - the size of a range (see Last)
//   - unknown, if Step is 0
type KeySpec struct {
	Flags KeyFlags
	Notes string

	Index   int
	Keyword string
	From    int

	// Last, Step and Limit describe a range of keys. Step is the distance between two keys.
	//
	// If Last >= 0, it is the offset from the first key to the last key. For example, 0 means that there is one key.
	//
	// If Last is -1, the keys extend to the last argument. With -2 they end one argument earlier, and so on.
	//
	// Limit shortens a range with a negative Last. If Limit is n > 0, only the first 1/n of the range are keys. For
	// example, XREAD has Limit 2, because its keys are followed by the same number of IDs.
	Last, Step, Limit int

	// If Counted is true, one argument contains the number of keys. The field Count is the position of that argument,
	// and FirstKey is the position of the first key. Both positions are relative to the start of this group of keys
	// (see KeySpec).
	Counted         bool
	Count, FirstKey int
}
