package command

// sortKeys returns the source key of SORT and the destination key of its last STORE option.
func sortKeys(args [][]byte, dst []Key) []Key {
	dst = append(dst, keyAt(1, RO|Access))
	store := 0
	for i := 2; i < len(args); i++ {
		switch {
		case equalFold(args[i], "limit"):
			i += 2
		case equalFold(args[i], "get"), equalFold(args[i], "by"):
			i++
		case equalFold(args[i], "store") && i+1 < len(args):
			// Like Redis, do not skip the destination key: the next iteration parses it as a possible option. For
			// example, in "STORE limit", the word "limit" is both the key and the option LIMIT.
			store = i + 1
		}
	}
	if store > 0 {
		dst = append(dst, keyAt(store, OW|Update))
	}
	return dst
}

// radiusKeys returns the source key of GEORADIUS or GEORADIUSBYMEMBER, and the destination key of its last STORE
// or STOREDIST option.
func radiusKeys(args [][]byte, dst []Key) []Key {
	dst = append(dst, keyAt(1, RO|Access))
	store := 0
	for i := 5; i+1 < len(args); i++ {
		if equalFold(args[i], "store") || equalFold(args[i], "storedist") {
			i++
			store = i
		}
	}
	if store > 0 {
		dst = append(dst, keyAt(store, OW|Update))
	}
	return dst
}

// migrateKeys returns the keys of MIGRATE. A request either has a single key argument, or leaves that argument
// empty and lists its keys after KEYS. Using both forms is a syntax error, for which migrateKeys returns no keys.
func migrateKeys(args [][]byte, dst []Key) []Key {
	first, last := 3, 3
search:
	for i := 6; i < len(args); i++ {
		switch {
		case equalFold(args[i], "keys") && len(args[3]) > 0:
			return dst
		case equalFold(args[i], "keys"):
			first, last = i+1, len(args)-1
			break search
		case equalFold(args[i], "auth"):
			i++
		case equalFold(args[i], "auth2"):
			i += 2
		}
	}
	for i := first; i <= last; i++ {
		dst = append(dst, keyAt(i, RW|Access|Delete))
	}
	return dst
}

// streamKeys returns the keys after the STREAMS keyword. The first half of the remaining arguments are keys, and
// the second half are IDs.
//
// The keys of XREADGROUP are marked as written, although its KeySpec has the RO flag. The command changes the
// position of the consumer group, which is stored in the stream.
func (s *Spec) streamKeys(args [][]byte, dst []Key) []Key {
	first := streamsAt(args) + 1
	n := len(args) - first
	if first == 0 || n%2 != 0 {
		return dst
	}
	for i := range n / 2 {
		dst = append(dst, Key{Arg: first + i, Write: s.Flags.Has(Write)})
	}
	return dst
}

// streamsAt returns the position of the word STREAMS. It returns -1 if the word is missing or
// if an unknown option comes before it.
func streamsAt(args [][]byte) int {
	for i := 1; i < len(args); i++ {
		switch {
		case equalFold(args[i], "streams"):
			return i
		case equalFold(args[i], "block"), equalFold(args[i], "count"):
			i++
		case equalFold(args[i], "group"):
			i += 2
		case equalFold(args[i], "noack"):
		default:
			return -1
		}
	}
	return -1
}

// setFlags returns the flags for the key of SET. With the option GET, the command also reads
// the key.
func setFlags(args [][]byte) KeyFlags {
	for _, arg := range args[3:] {
		if equalFold(arg, "get") {
			return RW | Access | Update
		}
	}
	return OW | Update
}

// bitfieldFlags returns the flags for the key of BITFIELD. If all operations are GET, the
// command only reads the key.
func bitfieldFlags(args [][]byte) KeyFlags {
	for i := 2; i < len(args); {
		left := len(args) - i - 1
		switch {
		case equalFold(args[i], "get") && left >= 2:
			i += 3
		case equalFold(args[i], "overflow") && left >= 1:
			i += 2
		default: // a write, or a syntax error
			return RW | Access | Update
		}
	}
	return RO | Access
}
