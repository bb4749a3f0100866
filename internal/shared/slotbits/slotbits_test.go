package slotbits

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// forEachSpan calls f with ranges that begin and end at and beside the edges of words.
func forEachSpan(f func(span)) {
	edges := []uint16{0, 1, 62, 63, 64, 65, 127, 128, 5461, slots - 1}
	for i, first := range edges {
		for _, last := range edges[i:] {
			f(span{first, last})
		}
	}
}

func TestRangeAddsExactlyItsSlots(t *testing.T) {
	forEachSpan(func(r span) {
		var got, want Set
		got.AddRanges(r)
		for slot := r.First; slot <= r.Last; slot++ {
			want.Add(slot)
		}
		require.True(t, got == want, "%v", r)
	})
}

func TestFirstInFindsTheStartOfAnOverlap(t *testing.T) {
	forEachSpan(func(added span) {
		var s Set
		s.AddRanges(added)
		forEachSpan(func(asked span) {
			start := max(added.First, asked.First)
			slot, found := s.FirstIn(asked)
			require.Equal(t, start <= min(added.Last, asked.Last), found, "%v in %v", added, asked)
			if found {
				require.Equal(t, start, slot, "%v in %v", added, asked)
			}
		})
	})
}
