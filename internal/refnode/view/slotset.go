package view

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/slotmesh/slotmesh/hashtag"
)

// A SlotSet is a set of slots in the format of the cluster bus. The slot k is bit k%8 of byte
// k/8, and bit 0 is the least significant bit.
type SlotSet [hashtag.Slots / 8]byte

// Has reports whether slot is in the set.
func (s *SlotSet) Has(slot uint16) bool { return s[slot/8]&(1<<(slot%8)) != 0 }

// Add adds slot to the set.
func (s *SlotSet) Add(slot uint16) { s[slot/8] |= 1 << (slot % 8) }

// Remove removes slot from the set.
func (s *SlotSet) Remove(slot uint16) { s[slot/8] &^= 1 << (slot % 8) }

// Len returns the number of slots in the set.
func (s *SlotSet) Len() int {
	n := 0
	for i := range words {
		n += bits.OnesCount64(s.word(i))
	}
	return n
}

// words is the number of 64-bit words in a SlotSet.
const words = hashtag.Slots / 64

func (s *SlotSet) word(i int) uint64 { return binary.LittleEndian.Uint64(s[8*i:]) }

var noSlots SlotSet

// All returns the slots of the set in ascending order.
func (s *SlotSet) All() iter.Seq[uint16] { return s.Without(&noSlots) }

// Without returns the slots of the set that are not in the other set, in ascending order.
func (s *SlotSet) Without(other *SlotSet) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i := range words {
			for w := s.word(i) &^ other.word(i); w != 0; w &= w - 1 {
				if !yield(uint16(64*i + bits.TrailingZeros64(w))) {
					return
				}
			}
		}
	}
}

// SlotsOf returns the slots of n. The caller may keep the set, but must not change it.
func (v *View) SlotsOf(n *Node) *SlotSet {
	if n.slots == 0 {
		return &noSlots
	}
	if n.set == nil {
		n.set = new(SlotSet)
		for slot, missing := uint16(0), n.slots; missing > 0; slot++ {
			if v.owners[slot] == n {
				n.set.Add(slot)
				missing--
			}
		}
	}
	return n.set
}

// ClaimedBy is like [View.SlotsOf], but omits the slots that n no longer claims.
func (v *View) ClaimedBy(n *Node) *SlotSet {
	if !n.disowns {
		return v.SlotsOf(n)
	}
	claimed := new(SlotSet)
	for slot := range v.SlotsOf(n).Without(&v.unclaimed) {
		claimed.Add(slot)
	}
	return claimed
}

// Agrees reports whether `slots` is exactly the set of slots that n owns in this view. It also returns false if n has
// stopped announcing a slot that it still owns in this view.
//
// The view may keep the pointer `slots`, so the caller must never modify the set afterwards. Keeping the pointer saves
// memory in simulations, where thousands of views can share one set per master.
func (v *View) Agrees(n *Node, slots *SlotSet) bool {
	switch {
	case n.disowns:
		return false
	case n.set != nil:
		return n.set == slots || *n.set == *slots
	case n.slots != slots.Len():
		return false
	}
	for slot := range slots.All() {
		if v.owners[slot] != n {
			return false
		}
	}
	n.set = slots
	return true
}

// A Range is a range of slots. It includes First and Last.
type Range struct{ First, Last uint16 }

// Ranges returns the slots of n in ascending order, in as few ranges as possible.
func (v *View) Ranges(n *Node) []Range {
	var ranges []Range
	for r, owner := range v.runs() {
		if owner == n {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (v *View) rangesByOwner() map[*Node][]Range {
	ranges := map[*Node][]Range{}
	for r, owner := range v.runs() {
		ranges[owner] = append(ranges[owner], r)
	}
	return ranges
}

// runs iterates over the assigned slots in ascending order. Adjacent slots with the same owner form one range.
func (v *View) runs() iter.Seq2[Range, *Node] {
	return func(yield func(Range, *Node) bool) {
		for first := 0; first < hashtag.Slots; {
			owner := v.owners[first]
			next := first + 1
			for next < hashtag.Slots && v.owners[next] == owner {
				next++
			}
			if owner != nil && !yield(Range{uint16(first), uint16(next - 1)}, owner) {
				return
			}
			first = next
		}
	}
}
