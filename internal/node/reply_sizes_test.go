package node

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReplySizesFollowTheLastReply(t *testing.T) {
	var sizes ReplySizes
	const hash, sameSet = 1<<40 | 7, 2<<40 | 7
	sizes.Note(5, hash, Small)
	require.False(t, sizes.Any(), "small replies need no memory")
	sizes.Note(5, sameSet, Large)
	for _, size := range []Size{Huge, Large, Small, Huge} {
		sizes.Note(5, hash, size)
		require.Equal(t, size, sizes.Last(hash))
		require.Equal(t, Large, sizes.Last(sameSet))
	}
	require.True(t, sizes.InSlot(5))
	require.False(t, sizes.InSlot(6))
}

func TestReplySizesGrowWithoutForgetting(t *testing.T) {
	var sizes ReplySizes
	random := rand.NewPCG(1, 0)
	var hashes []uint64
	note := func(n int) {
		for range n {
			hashes = append(hashes, random.Uint64())
			sizes.Note(uint16(len(hashes)%16384), hashes[len(hashes)-1], Large)
		}
	}
	note(10)
	require.Len(t, sizes.table.Load().sets, minSets)

	note(500)
	require.Greater(t, len(sizes.table.Load().sets), minSets)
	for i, hash := range hashes {
		require.Equal(t, Large, sizes.Last(hash))
		require.True(t, sizes.InSlot(uint16(i+1)))
	}

	note(100_000)
	require.Len(t, sizes.table.Load().sets, maxSets)
	require.Equal(t, Large, sizes.Last(hashes[len(hashes)-1]), "a full table accepts new entries")
}

func TestSmallReadsAreRememberedForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads SmallReads
		const n = 30_000
		add := func() {
			r := rand.NewPCG(1, 0)
			for range n {
				reads.Add(r.Uint64())
			}
		}
		known := func(seed uint64) (count int) {
			r := rand.NewPCG(seed, 0)
			for range n {
				if reads.Has(r.Uint64()) {
					count++
				}
			}
			return count
		}
		add()
		require.Greater(t, known(1), n*99/100)
		require.Less(t, known(2), 5, "other reads")
		time.Sleep(smallFor + 1)
		require.Zero(t, known(1))

		add()
		reads.Distrust()
		time.Sleep(distrustFor - 1)
		add()
		require.Zero(t, known(1))
		time.Sleep(2 * time.Nanosecond)
		add()
		require.Positive(t, known(1))
	})
}
