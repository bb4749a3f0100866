package slotscan

import (
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// The constant `special` lists the metacharacters of a key pattern.
const special = `*?[\`

// SlotOfPattern checks whether all keys that match the pattern must be in the same slot.
// If so, it returns that slot and true.
func SlotOfPattern(pattern string) (slot uint16, ok bool) {
	if !strings.ContainsAny(pattern, special) {
		return hashtag.Slot(pattern), true
	}
	before, rest, _ := strings.Cut(pattern, "{")
	tag, _, closed := strings.Cut(rest, "}")
	if !closed || tag == "" || strings.ContainsAny(before, special) || strings.ContainsAny(tag, special) {
		return 0, false
	}
	return hashtag.Slot(tag), true
}
