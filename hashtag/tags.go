package hashtag

import (
	"fmt"
	"strings"
	"sync"
)

// ForSlot returns a hash tag for the given slot, without braces. For any name, the key "{" + ForSlot(s) + "}" + name is
// in slot s. It panics if slot >= [Slots].
//
// The tag is the shortest one of digits and lower-case letters, and of these the first in ASCII order. It has at most
// four characters. It will never change, so it is safe to use in stored keys.
//
// The first call builds a table of 64 KiB.
func ForSlot(slot uint16) string {
	if slot >= Slots {
		panic(fmt.Sprintf("hashtag: slot %d is not below %d", slot, Slots))
	}
	start := int(slot) * tagWidth
	return strings.TrimRight(tags()[start:start+tagWidth], padding)
}

const (
	tagAlphabet = "0123456789abcdefghijklmnopqrstuvwxyz"
	tagWidth    = 4 // four characters are enough to build a tag for every slot
	padding     = "\x00"
)

// tags returns the tags of all slots in slot order, each padded to tagWidth. The result is a single string, so that
// ForSlot can return a part of it without an allocation.
var tags = sync.OnceValue(func() string {
	s := tagSearch{cells: []byte(strings.Repeat(padding, Slots*tagWidth)), missing: Slots}
	for length := 1; s.missing > 0; length++ {
		s.extend(0, 0, length)
	}
	return string(s.cells)
})

// tagSearch tries all tags: short tags before longer ones, and tags of equal length in ASCII order. The first tag that
// is found for a slot becomes the tag of this slot.
type tagSearch struct {
	cells   []byte
	missing int // number of slots that still have no tag
	tag     [tagWidth]byte
}

// extend tries all tags of the given length that begin with tag[:n]. The parameter `crc` is the CRC of tag[:n].
func (s *tagSearch) extend(n int, crc uint16, length int) {
	if n == length {
		s.offer(crc%Slots, s.tag[:n])
		return
	}
	for i := range len(tagAlphabet) {
		if s.missing == 0 {
			return
		}
		s.tag[n] = tagAlphabet[i]
		s.extend(n+1, crcByte(crc, s.tag[n]), length)
	}
}

func (s *tagSearch) offer(slot uint16, tag []byte) {
	cell := s.cells[int(slot)*tagWidth:][:tagWidth]
	if cell[0] == padding[0] {
		copy(cell, tag)
		s.missing--
	}
}
