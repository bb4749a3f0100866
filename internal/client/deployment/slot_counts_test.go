package deployment

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestHottestSlotsAreThoseOfACompleteSort(t *testing.T) {
	seed := testseed.First(t)
	random := rand.New(rand.NewPCG(seed, 0))
	require.Empty(t, new(SlotCounts).Hottest())
	for range 30 {
		var l SlotCounts
		total := 0
		var all []SlotLoad
		for range random.IntN(40) {
			slot, n := random.IntN(hashtag.Slots), 1+random.IntN(20)
			l.counts[slot].Add(uint32(n))
		}
		for slot := range l.counts {
			if n := int(l.counts[slot].Load()); n > 0 {
				total += n
				all = append(all, SlotLoad{Slot: uint16(slot), Samples: int64(n)})
			}
		}
		slices.SortStableFunc(all, func(a, b SlotLoad) int { return cmp.Compare(b.Samples, a.Samples) })
		all = all[:min(10, len(all))]
		got := l.Hottest()
		require.Len(t, got, len(all), "seed %d", seed)
		for i := range got {
			require.Equal(t, all[i].Samples, got[i].Samples, "seed %d", seed)
			require.EqualValues(t, got[i].Samples, l.counts[got[i].Slot].Load(), "seed %d", seed)
			require.InDelta(t, float64(got[i].Samples)/float64(total), got[i].Share, 1e-9)
		}
	}
}
