package node

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplySizesFollowTheLastReply(t *testing.T) {
	var sizes ReplySizes
	const hash, other, sameEntry = 1<<40 | 7, 1<<40 | 8, 2<<40 | 7
	sizes.Note(5, hash, Small)
	require.False(t, sizes.Any(), "small replies need no memory")
	sizes.Note(5, other, Large)
	for _, size := range []Size{Huge, Large, Small, Huge} {
		sizes.Note(5, hash, size)
		require.Equal(t, size, sizes.Last(hash))
		require.Equal(t, Large, sizes.Last(other))
		require.Equal(t, Small, sizes.Last(sameEntry))
	}
	require.True(t, sizes.InSlot(5))
	require.False(t, sizes.InSlot(6))
}

func TestReplySizesForgetFewOfManyRequests(t *testing.T) {
	var sizes ReplySizes
	random, hashes := rand.NewPCG(1, 0), make([]uint64, 5000)
	for i := range hashes {
		hashes[i] = random.Uint64()
		sizes.Note(uint16(i), hashes[i], Large)
	}
	forgotten := 0
	for _, hash := range hashes {
		if sizes.Last(hash) != Large {
			forgotten++
		}
	}
	require.Less(t, forgotten, len(hashes)/20)
}
