package command

// A Key is the position of a key in a request.
type Key struct {
	Arg   int  // index of the key in the arguments of the request
	Write bool // the command may change the key

	flags KeyFlags // the same flags as in the reply to COMMAND GETKEYSANDFLAGS
}

func keyAt(arg int, flags KeyFlags) Key {
	return Key{Arg: arg, Write: flags.changes(), flags: flags}
}

// Keys appends the positions of a request's keys to dst. Call it on the Spec that Find returned for the request.
//
// The keys are in the order in which Redis checks them for redirections. Shard channels count as keys. COMMAND
// GETKEYS can report different keys: see [Table.AppendGetKeys].
//
// If the request has an invalid key count, Keys appends nothing. The command must report that error when it runs.
//
// Keys keeps no reference to args. It allocates memory only if dst is too small or a number is malformed.
func (s *Spec) Keys(args [][]byte, dst []Key) []Key {
	switch s.keyFinder {
	case counted:
		return s.countedKeys(args, dst)
	case streams:
		return s.streamKeys(args, dst)
	case sorted:
		return sortKeys(args, dst)
	case sortedReadOnly:
		return append(dst, keyAt(1, RO|Access))
	case radius:
		return radiusKeys(args, dst)
	case migrated:
		return migrateKeys(args, dst)
	case set:
		return append(dst, keyAt(1, setFlags(args)))
	case bitfield:
		return append(dst, keyAt(1, bitfieldFlags(args)))
	default:
		return s.rangeKeys(args, dst)
	}
}

// A keyFinder is a strategy that Redis uses to find the keys of a command. Most commands use byRange. The other
// strategies are special cases for a few commands.
type keyFinder uint8

const (
	byRange        keyFinder = iota // the keys are at the positions that First, Last and Step define
	counted                         // the keys follow a numkeys argument
	streams                         // the keys follow the word STREAMS
	sorted                          // for SORT: the option STORE may be at any position
	sortedReadOnly                  // for SORT_RO: the key is the first argument; its KeySpec is incomplete
	radius                          // for GEORADIUS: the option STORE may be at any position
	migrated                        // for MIGRATE: it has one key, or several keys after the option KEYS
	set                             // for SET: with the option GET, it also reads the key
	bitfield                        // for BITFIELD: it writes the key unless all operations are GET
)

// keyFinders lists the commands whose keyFinder cannot be derived from their KeySpecs.
var keyFinders = map[string]keyFinder{
	"sort": sorted, "sort_ro": sortedReadOnly,
	"georadius": radius, "georadiusbymember": radius,
	"migrate": migrated,
	"xread":   streams, "xreadgroup": streams,
	"set": set, "bitfield": bitfield,
}

func keyFinderOf(s *Spec) keyFinder {
	if n := len(s.KeySpecs); n > 0 && s.KeySpecs[n-1].Counted {
		return counted
	}
	return keyFinders[s.Name]
}

// rangeKeys returns the keys at the positions given by s.First, s.Last and s.Step. Each key gets the flags of the last
// KeySpec that starts at or before the key's position.
func (s *Spec) rangeKeys(args [][]byte, dst []Key) []Key {
	if s.First == 0 {
		return dst
	}
	last := s.Last
	if last < 0 {
		last += len(args)
	}
	specs := s.KeySpecs
	for i := s.First; i <= last; i += s.Step {
		for len(specs) > 1 && specs[1].Index <= i {
			specs = specs[1:]
		}
		dst = append(dst, Key{Arg: i, Write: specs[0].Flags.changes()})
	}
	return dst
}

// countedKeys returns the keys of a command that has a numkeys argument. The last KeySpec gives their positions.
// For commands such as ZUNIONSTORE, the result also includes the destination key.
func (s *Spec) countedKeys(args [][]byte, dst []Key) []Key {
	sources := &s.KeySpecs[len(s.KeySpecs)-1]
	first := sources.Index + sources.FirstKey
	n := leadingInt(args[sources.Index+sources.Count])
	if n < 1 || n > (len(args)-first+sources.Step-1)/sources.Step {
		return dst
	}
	for i := range n {
		dst = append(dst, Key{Arg: first + i*sources.Step, Write: sources.Flags.changes()})
	}
	if len(s.KeySpecs) > 1 {
		dst = append(dst, Key{Arg: s.KeySpecs[0].Index, Write: true})
	}
	return dst
}
