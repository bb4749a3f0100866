package slotscan

import (
	"iter"
	"math"
	"math/bits"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A slotSet has one bit for each slot.
type slotSet [hashtag.Slots / 64]uint64

// slotsFrom returns the given slot and all greater ones.
func slotsFrom(first uint16) (s slotSet) {
	s.addRanges(slotmap.Range{First: first, Last: hashtag.Slots - 1})
	return s
}

func (s *slotSet) has(slot uint16) bool { return s[slot/64]&(1<<(slot%64)) != 0 }
func (s *slotSet) add(slot uint16)      { s[slot/64] |= 1 << (slot % 64) }
func (s *slotSet) remove(slot uint16)   { s[slot/64] &^= 1 << (slot % 64) }
func (s *slotSet) empty() bool          { return *s == slotSet{} }

func (s *slotSet) addRanges(ranges ...slotmap.Range) {
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; {
			last := min(r.Last, slot|63) // in the same word
			s[slot/64] |= math.MaxUint64 >> (63 - (last - slot)) << (slot % 64)
			slot = last + 1
		}
	}
}

func (s *slotSet) and(other *slotSet) (both slotSet) {
	for i := range s {
		both[i] = s[i] & other[i]
	}
	return both
}

func (s *slotSet) without(other *slotSet) (rest slotSet) {
	for i := range s {
		rest[i] = s[i] &^ other[i]
	}
	return rest
}

func (s *slotSet) len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// first returns the lowest slot, or 0 if the set is empty.
func (s *slotSet) first() uint16 {
	for slot := range s.all() {
		return slot
	}
	return 0
}

// all returns the slots in ascending order.
func (s *slotSet) all() iter.Seq[uint16] {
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
