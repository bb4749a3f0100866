package engine

import "slices"

// A span is the half-open range of ranks [from, to) in a sorted set.
type span struct {
	of       *sortedSet
	from, to int
}

// between returns a range of ranks. The range starts at the first member m for which begun(m) is true. It stops
// just before the first member for which ended(m) is true.
func between(z *sortedSet, begun, ended func(member) bool) span {
	from := z.Search(begun)
	return span{z, from, max(from, z.Search(ended))}
}

// part returns the part of the span that the option "LIMIT offset count" selects. A negative offset selects nothing,
// and a negative count means no limit.
func (s span) part(offset, count int64, reverse bool) span {
	left := int64(s.to-s.from) - offset
	if offset < 0 || left <= 0 {
		return span{of: s.of}
	}
	if count < 0 || count > left {
		count = left
	}
	from := s.from + int(choose(reverse, left-count, offset))
	return span{s.of, from, from + int(count)}
}

func (s span) members(reverse bool) []member {
	members := s.of.Range(s.from, s.to)
	if reverse {
		slices.Reverse(members)
	}
	return members
}

func scoresWithin(low, high string) (func(*sortedSet) span, error) {
	least, above, ok1 := scoreLimit(low)
	most, below, ok2 := scoreLimit(high)
	if !ok1 || !ok2 {
		return nil, replyError("ERR min or max is not a float")
	}
	return func(z *sortedSet) span { return between(z, afterScore(least, !above), afterScore(most, below)) }, nil
}

func afterScore(score float64, orEqual bool) func(member) bool {
	return func(m member) bool { return m.Score > score || (orEqual && m.Score == score) }
}

func namesWithin(low, high string) (func(*sortedSet) span, error) {
	least, ok1 := parseNameLimit(low)
	most, ok2 := parseNameLimit(high)
	if !ok1 || !ok2 {
		return nil, replyError("ERR min or max not valid string range item")
	}
	return func(z *sortedSet) span { return between(z, afterName(least, !least.open), afterName(most, most.open)) }, nil
}

func afterName(l nameLimit, orEqual bool) func(member) bool {
	return func(m member) bool { return l.compare(m.Name) >= choose(orEqual, 0, 1) }
}
