package resp

import (
	"errors"
	"fmt"
	"math"
)

// ReplyLimits are the size limits for replies that a [Scanner] accepts. A value of 0 or less means no limit.
type ReplyLimits struct {
	Bulk  int // maximum length of one string, in bytes
	Reply int // maximum [Scanner.Cost] of a whole reply, in bytes

	// CountsMemory makes the cost of a reply an estimate of the memory that it needs. Otherwise the cost is its size in
	// the wire format.
	CountsMemory bool
}

// DefaultReplyMemory is the memory that the reply to one command may need, unless the user has set a limit. It admits a list
// of nearly 1 GiB, or of 30 million short strings.
//
// Decoding needs three to five times the bytes on the wire for a list, and about ten times for a hash or stream with short fields.
const DefaultReplyMemory = min(3<<30, math.MaxInt)

// ErrReplyTooLarge means that a reply exceeds its [ReplyLimits].
var ErrReplyTooLarge = errors.New("reply too large")

// minElement is the size of the shortest RESP element: a type byte and CRLF.
const minElement = 3

// The estimate of a reply's memory.
const (
	// The bytes of an aggregate arrive in blocks. The client joins these, and then copies the strings out of the result.
	aggregateCopies = 3
	// An element needs an interface value, a string header, and the rounding of its allocation.
	elementCost = 48
	// A Go map has room for at least eight pairs.
	mapCost = 256
	// From this nesting level on, an array can become a map, as the fields of a stream entry do.
	fieldsDepth = 2
)

// Cost returns what the reply so far counts towards Limits.Reply. An estimate of memory includes the elements that the reply
// has only announced.
func (s *Scanner) Cost() int64 {
	if s.overhead == 0 {
		return int64(s.size)
	}
	return aggregateCopies*int64(s.size) + s.overhead
}

// checkBulk sets s.err if a bulk string of n bytes would exceed one of s.Limits.
func (s *Scanner) checkBulk(n int) {
	copies := int64(1)
	if s.overhead > 0 {
		copies = aggregateCopies
	}
	if limit := s.Limits.Bulk; limit > 0 && n > limit {
		s.err = fmt.Errorf("%w: it has a string of %d bytes, but slotmesh.Options.Limits.BulkBytes is %d", ErrReplyTooLarge, n, limit)
	} else if !s.hasRoom(n, copies) {
		s.err = s.Limits.Exceeded()
	}
}

// checkAggregate counts the n elements of an aggregate that begins, and sets s.err if they cannot fit within Limits.Reply.
func (s *Scanner) checkAggregate(n int) {
	switch {
	case !s.Limits.CountsMemory:
		if !s.hasRoom(n, minElement) {
			s.err = s.Limits.Exceeded()
		}
	case !s.hasRoom(n, elementCost):
		s.err = s.Limits.Exceeded()
	case s.head == Map || s.depth >= fieldsDepth:
		s.overhead += int64(n)*elementCost + mapCost
	default:
		s.overhead += int64(n) * elementCost
	}
}

// hasRoom reports whether n more things with the given cost fit within Limits.Reply.
func (s *Scanner) hasRoom(n int, each int64) bool {
	return s.Limits.Reply <= 0 || int64(n) <= (int64(s.Limits.Reply)-s.Cost())/each
}

// Exceeded returns the error for a reply that costs more than l.Reply.
func (l ReplyLimits) Exceeded() error {
	if l.CountsMemory {
		return fmt.Errorf("%w: it needs more than %d MiB of memory, which is the limit unless you set slotmesh.Options.Limits.ReplyBytes",
			ErrReplyTooLarge, l.Reply>>20)
	}
	return fmt.Errorf("%w: it has more than the %d bytes of slotmesh.Options.Limits.ReplyBytes", ErrReplyTooLarge, l.Reply)
}
