// Package slotset converts between three forms of a set of slots: a list, ranges, and text.
package slotset

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Where returns the slots that meet a condition, in ascending order.
func Where(holds func(slot uint16) bool) (slots []uint16) {
	for slot := range uint16(hashtag.Slots) {
		if holds(slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

// Ranges returns the fewest ranges that contain exactly the given slots.
func Ranges(slots []uint16) (ranges []slotmap.Range) {
	for _, slot := range slices.Sorted(slices.Values(slots)) {
		if n := len(ranges); n > 0 && slot <= ranges[n-1].Last+1 {
			ranges[n-1].Last = slot
		} else {
			ranges = append(ranges, slotmap.Range{First: slot, Last: slot})
		}
	}
	return ranges
}

// Expand returns the slots in the ranges, in ascending order and without duplicates. The ranges must be valid.
func Expand(ranges []slotmap.Range) (slots []uint16) {
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			slots = append(slots, slot)
		}
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// Contains reports whether one of the ranges contains slot.
func Contains(ranges []slotmap.Range, slot uint16) bool {
	return slices.ContainsFunc(ranges, func(r slotmap.Range) bool { return r.First <= slot && slot <= r.Last })
}

// Count returns the total number of slots in the ranges. The ranges must not overlap.
func Count(ranges []slotmap.Range) (n int) {
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}

// Check returns an error if a range is not valid.
func Check(ranges []slotmap.Range) error {
	for _, r := range ranges {
		if r.First > r.Last || r.Last >= hashtag.Slots {
			return fmt.Errorf("%d-%d is not an ascending range of slots within 0-16383", r.First, r.Last)
		}
	}
	return nil
}

// Parse reads ranges such as "0-99,200". Commas or spaces separate them. Brackets may surround a range, as in the
// output of redis-cli.
func Parse(text string) (ranges []slotmap.Range, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		from, to, isRange := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(word, "["), "]"), "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		if err1 != nil || err2 != nil {
			return nil, fmt.Errorf("%q is not a slot or a range such as 0-99", word)
		}
		ranges = append(ranges, slotmap.Range{First: uint16(first), Last: uint16(last)})
	}
	return ranges, Check(ranges)
}

// Format returns the ranges as text, in the format that Parse accepts.
func Format(ranges []slotmap.Range) string {
	words := make([]string, len(ranges))
	for i, r := range ranges {
		words[i] = r.String()
	}
	return strings.Join(words, ",")
}

// Describe formats a list of slots for a message to the user. It shortens a long list.
func Describe(slots []uint16) string {
	const shown = 6
	switch ranges := Ranges(slots); {
	case len(slots) == 1:
		return "slot " + Format(ranges)
	case len(ranges) > shown:
		return fmt.Sprintf("%d slots (%s,...)", len(slots), Format(ranges[:shown]))
	default:
		return fmt.Sprintf("%d slots (%s)", len(slots), Format(ranges))
	}
}
