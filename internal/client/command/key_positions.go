package command

import (
	"fmt"
	"slices"
)

// Keys returns the positions of the keys in args. See routing.Keys.
func Keys(args []any) ([]int, error) {
	c, ok := LookupArgs(args)
	if !ok {
		return nil, unknownCommand(args)
	}
	keys, err := c.AppendKeys(nil, args)
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// AppendKeys appends the positions of the keys in args to dst, in ascending order. If args are malformed, it returns
// ErrArguments, and the returned slice may then contain some of the positions.
func (c *Info) AppendKeys(dst []int, args []any) ([]int, error) {
	if c.LacksArgs(args) {
		return dst, fmt.Errorf("%w of %s: %d of them, want at least %d", ErrArguments, c.Name, len(args)-1, max(c.Arity, -c.Arity)-1)
	}
	switch {
	case c.Key > 0:
		return append(dst, c.Key), nil
	case c.find != nil:
		return c.find(c, dst, args)
	}
	var err error
	for i := range c.specs {
		if dst, err = c.specs[i].appendKeys(c, dst, args); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// LacksArgs reports whether args are fewer than the command needs.
func (c *Info) LacksArgs(args []any) bool { return len(args) < max(c.Arity, -c.Arity) }

// malformed returns the error for the argument at position pos. The error does not contain the argument itself, because
// the argument may be a misplaced secret.
func (c *Info) malformed(pos int, what string) error {
	return fmt.Errorf("%w of %s: argument %d: %s", ErrArguments, c.Name, pos, what)
}

// A keySpec says which arguments of a command are keys: where the keys begin, and how many there are. It corresponds
// to a "key specification" in Redis.
type keySpec struct {
	// These two fields say where the keys begin. If the field `keyword` is empty, the keys begin at position `from`.
	//
	// Otherwise the keys begin after the keyword, such as STREAMS in XREAD. The search for the keyword starts at
	// position `from`, and stops at the first match. If there is no match, the command has no keys.
	//
	// A negative `from` counts from the end, so -1 is the last argument. The search then goes backwards.
	from    int
	keyword string

	step int // distance from one key to the next

	// counted is true if an argument gives the number of keys, like numkeys in EVAL. The fields `count` and `first`
	// are then offsets from the position that keySpec.begin returns. `count` is the offset of that argument, and
	// `first` is the offset of the first key.
	counted      bool
	optional     bool // the number of keys may be 0
	count, first int

	// last and limit say where the keys end. They are ignored if `counted` is true.
	//   - If `last` is 0 or more, the last key is that many positions after the first key.
	//   - If `last` is negative, it counts from the end: -1 means that the last argument is the last key.
	//
	// The field `limit` is for commands such as XREAD, which ends in "STREAMS key1 key2 id1 id2". Only the first half
	// of the arguments after STREAMS are keys, so XREAD has last = -1 and limit = 2. A limit of 3 would select the
	// first third. The limit is ignored unless `last` is negative.
	last, limit int
}

func (s *keySpec) appendKeys(c *Info, dst []int, args []any) ([]int, error) {
	first := s.begin(args)
	if first == 0 || first >= len(args) {
		return dst, nil
	}
	var last int
	switch {
	case s.counted:
		pos := first + s.count
		n, err := c.keyCount(args, pos)
		if err != nil {
			return dst, err
		}
		first += s.first
		if n == 0 && s.optional {
			return dst, nil
		}
		if n == 0 {
			return dst, c.malformed(pos, "want at least one key")
		}
		if n > (len(args)-first)/s.step {
			return dst, c.malformed(pos, "more keys than arguments")
		}
		last = first + (n-1)*s.step
	case s.last >= 0:
		last = first + s.last
		if last >= len(args) {
			return dst, c.malformed(len(args), "key missing")
		}
	default:
		last = len(args) + s.last
		if s.limit > 1 {
			last = first + (len(args)-first)/s.limit + s.last
		}
		if (last-first+1)%s.step != 0 {
			return appendRange(dst, first, last, s.step), c.malformed(len(args)-1, fmt.Sprintf("want groups of %d arguments, each with a key", s.step))
		}
	}
	return appendRange(dst, first, last, s.step), nil
}

// begin returns the position at which the keys of s begin, or 0 if there are no keys.
func (s *keySpec) begin(args []any) int {
	switch {
	case s.keyword == "":
		return s.from
	case s.from > 0:
		for i := s.from; i < len(args)-1; i++ {
			if isWord(args[i], s.keyword) {
				return i + 1
			}
		}
	default:
		for i := len(args) + s.from; i > 0; i-- {
			if isWord(args[i], s.keyword) {
				return i + 1
			}
		}
	}
	return 0
}

// keyCount returns the number of keys, which is the value of the argument at position pos.
func (c *Info) keyCount(args []any, pos int) (int, error) {
	if pos >= len(args) {
		return 0, c.malformed(pos, "number of keys missing")
	}
	n, ok := Int(args[pos])
	if !ok || n < 0 {
		return 0, c.malformed(pos, "not a number of keys")
	}
	return n, nil
}

// appendRange appends positions to dst: first, first+step and so on, up to and including last.
func appendRange(dst []int, first, last, step int) []int {
	if first > last {
		return dst
	}
	dst = slices.Grow(dst, (last-first)/step+1)
	for i := first; i <= last; i += step {
		dst = append(dst, i)
	}
	return dst
}
