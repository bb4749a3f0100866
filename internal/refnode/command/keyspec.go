package command

import "strings"

// listKeys returns the keys of a request with their flags, as COMMAND GETKEYS does. It uses s.KeySpecs if these
// describe the keys completely. A few other commands have a function of their own that finds their keys; for these,
// listKeys calls [Spec.Keys].
func (s *Spec) listKeys(args [][]byte) []Key {
	if !s.anyKeySpec(func(k *KeySpec) bool { return k.Flags.has(VariableFlags) }) {
		if keys, ok := s.specifiedKeys(args); ok {
			return keys
		}
	}
	if s.keyFinder != byRange {
		return s.Keys(args, nil)
	}
	return nil
}

// listsKeys reports whether COMMAND GETKEYS considers s a command with keys. Channels do not count as keys.
func (s *Spec) listsKeys() bool {
	return s.keyFinder != byRange || s.anyKeySpec(func(k *KeySpec) bool { return !k.Flags.has(NotKey) })
}

func (s *Spec) anyKeySpec(is func(*KeySpec) bool) bool {
	for i := range s.KeySpecs {
		if is(&s.KeySpecs[i]) {
			return true
		}
	}
	return false
}

// specifiedKeys returns the keys at the positions that the KeySpecs describe. It returns false if a KeySpec is
// incomplete or does not match the arguments.
func (s *Spec) specifiedKeys(args [][]byte) (keys []Key, ok bool) {
	for i := range s.KeySpecs {
		k := &s.KeySpecs[i]
		begin := k.begin(args)
		if begin == notFound {
			continue
		}
		first, last := k.bounds(args, begin)
		if first < 1 || last < first || last >= len(args) || k.Flags.has(Incomplete) {
			return nil, false
		}
		for i := first; i <= last; i += k.Step {
			keys = append(keys, keyAt(i, k.Flags))
		}
	}
	return keys, true
}

// notFound is the result of the method `begin` if the request does not contain the keyword.
const notFound = -1

// begin returns the index of the argument at which to start looking for keys. It returns 0 if the index is unknown,
// and notFound if the request does not contain k.Keyword.
//
// As in Redis, the search for k.Keyword stops one argument early. A forward search ignores the last argument, and a
// backward search ignores args[1].
func (k *KeySpec) begin(args [][]byte) int {
	if k.Keyword == "" {
		return k.Index
	}
	keyword := strings.ToLower(k.Keyword)
	from, to, step := k.From, len(args)-1, 1
	if from < 0 {
		from, to, step = len(args)+from, 1, -1
	}
	for i := from; i != to && i > 0 && i < len(args); i += step {
		if equalFold(args[i], keyword) {
			return i + 1
		}
	}
	return notFound
}

// bounds returns the positions of the first and the last key. Both are 0 if the request is malformed.
func (k *KeySpec) bounds(args [][]byte, begin int) (first, last int) {
	switch {
	case k.Counted:
		n, ok := positiveInt(args[begin+k.Count])
		if !ok {
			return 0, 0
		}
		return begin + k.FirstKey, begin + k.FirstKey + (n-1)*k.Step
	case k.Step == 0:
		return 0, 0
	case k.Last >= 0:
		return begin, begin + k.Last
	case k.Limit == 0:
		return begin, len(args) + k.Last
	default:
		return begin, begin + (len(args)-begin)/k.Limit + k.Last
	}
}
