// Package glob matches names with glob patterns, in the same way as KEYS, SCAN and CONFIG GET.
package glob

import "bytes"

// Match reports whether name matches pattern. It runs in O(len(pattern) * len(name)) time.
func Match(pattern, name []byte) bool { return match(pattern, name, rules{fold: unchanged}) }

// MatchSigned is like Match, but a range such as [a-z] takes the bytes from 0x80 on for negative numbers. A server compares
// them as the type char of C, which is signed on x86, and unsigned on Linux for ARM. The results differ only if a range ends in such a byte.
func MatchSigned(pattern, name []byte) bool {
	return match(pattern, name, rules{fold: unchanged, bias: 0x80})
}

// MatchFold reports whether name matches the glob pattern, ignoring case. The name must be in lower case. As in Redis,
// escaped characters inside [...] must still match exactly.
func MatchFold(pattern, name []byte) bool { return match(pattern, name, rules{fold: lower}) }

// rules say how to compare bytes.
type rules struct {
	fold func(byte) byte // applies to each byte of the pattern
	bias byte            // is added to each byte that a range compares
}

// inRange reports whether c lies between a and b, which can come in any order.
func (r rules) inRange(c, a, b byte) bool {
	if a+r.bias > b+r.bias {
		a, b = b, a
	}
	return r.fold(a)+r.bias <= c+r.bias && c+r.bias <= r.fold(b)+r.bias
}

func unchanged(c byte) byte { return c }

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

func match(pattern, name []byte, r rules) bool {
	// These two variables allow backtracking to the most recent "*":
	//   - afterStar is the rest of the pattern after that "*".
	//   - resume is the rest of the name after the bytes that the "*" has matched so far.
	//
	// After a mismatch, the "*" matches one more byte, and matching restarts at afterStar and resume.
	var afterStar, resume []byte
	for len(name) > 0 {
		if bytes.HasPrefix(pattern, []byte("*")) {
			pattern = bytes.TrimLeft(pattern, "*")
			if len(pattern) == 0 {
				return true
			}
			afterStar, resume = pattern, name
		}
		rest, ok := matchByte(pattern, name[0], r)
		switch {
		case ok:
			pattern, name = rest, name[1:]
		case afterStar == nil:
			return false
		default:
			resume = resume[1:]
			pattern, name = afterStar, resume
		}
	}
	return len(bytes.TrimLeft(pattern, "*")) == 0
}

// matchByte reports whether c matches the first element of the pattern, and returns the rest of the pattern. That
// element must not be a star.
func matchByte(pattern []byte, c byte, r rules) (rest []byte, ok bool) {
	if len(pattern) == 0 {
		return nil, false
	}
	switch {
	case pattern[0] == '?':
		return pattern[1:], true
	case pattern[0] == '[':
		return matchClass(pattern[1:], c, r)
	case pattern[0] == '\\' && len(pattern) > 1:
		pattern = pattern[1:]
	}
	return pattern[1:], r.fold(pattern[0]) == c
}

// matchClass reports whether the byte c matches a character class like [a-z].
// The parameter `class` is the pattern after the "[". The "]" may be missing.
func matchClass(class []byte, c byte, r rules) (rest []byte, ok bool) {
	not := bytes.HasPrefix(class, []byte("^"))
	if not {
		class = class[1:]
	}
	for len(class) > 0 && class[0] != ']' {
		switch {
		case class[0] == '\\' && len(class) > 1:
			ok = ok || class[1] == c
			class = class[2:]
		case len(class) > 2 && class[1] == '-':
			ok = ok || r.inRange(c, class[0], class[2])
			class = class[3:]
		default:
			ok = ok || r.fold(class[0]) == c
			class = class[1:]
		}
	}
	if len(class) > 0 {
		class = class[1:]
	}
	return class, ok != not
}
