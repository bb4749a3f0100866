// Package slotbits has a set of hash slots as a bitmap.
package slotbits

import (
	"iter"
	"math"
	"math/bits"
)

const slots = 16384 // hashtag.Slots, which this package may not import

// A Set has one bit for each slot. The zero value is empty.
type Set [slots / 64]uint64

// span is the underlying type of the ranges of slots in other packages. Both ends belong to it.
type span = struct{ First, Last uint16 }

// From returns the given slot and all greater ones.
func From(first uint16) (s Set) {
	s.AddRanges(span{first, slots - 1})
	return s
}

// Has reports whether the slot is in s.
func (s *Set) Has(slot uint16) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// Add adds a slot.
func (s *Set) Add(slot uint16) { s[slot/64] |= 1 << (slot % 64) }

// Remove removes a slot.
func (s *Set) Remove(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// Empty reports whether s has no slot.
func (s *Set) Empty() bool { return *s == Set{} }

// AddRanges adds all slots of the ranges.
func (s *Set) AddRanges[R ~span](ranges ...R) {
	for _, r := range ranges {
		for word, mask := range words(span(r)) {
			s[word] |= mask
		}
	}
}

// FirstIn returns the lowest slot of s in the range, and whether there is one.
func (s *Set) FirstIn[R ~span](r R) (slot uint16, found bool) {
	for word, mask := range words(span(r)) {
		if both := s[word] & mask; both != 0 {
			return 64*word + uint16(bits.TrailingZeros64(both)), true
		}
	}
	return 0, false
}

// words yields the index of each word that r touches, and the bits of r in it.
func words(r span) iter.Seq2[uint16, uint64] {
	return func(yield func(uint16, uint64) bool) {
		for slot := r.First; slot <= r.Last; {
			last := min(r.Last, slot|63)
			if !yield(slot/64, math.MaxUint64>>(63-(last-slot))<<(slot%64)) {
				return
			}
			slot = last + 1
		}
	}
}

// And returns the slots that are in both sets.
func (s *Set) And(other *Set) (both Set) {
	for i := range s {
		both[i] = s[i] & other[i]
	}
	return both
}

// Without returns the slots of s that the other set lacks.
func (s *Set) Without(other *Set) (rest Set) {
	for i := range s {
		rest[i] = s[i] &^ other[i]
	}
	return rest
}

// Len returns the number of slots.
func (s *Set) Len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// First returns the lowest slot, or 0 if the set is empty.
func (s *Set) First() uint16 {
	for slot := range s.All() {
		return slot
	}
	return 0
}

// All returns the slots in ascending order.
func (s *Set) All() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(uint16(64*i + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}
