package conn

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachSizeHasAClassThatWastesAtMostAQuarter(t *testing.T) {
	for class := classOf(MinOwnMemory); class < len(spareReplies); class++ {
		size := sizeOfClass(class)
		require.Equal(t, []int{class - 1, class, class}, []int{classOf(size - 1), classOf(size), classOf(size + 1)})
		require.LessOrEqual(t, size, sizeOfClass(class-1)*5/4)
	}
	require.Equal(t, maxRecycled, sizeOfClass(len(spareReplies)-1))
}

// Some replies are recycled and others kept, while strings and arrays grow in steps and in blocks.
func TestRecyclingOverwritesNoReplyThatIsKept(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	sizes := []int{0, 100, MinOwnMemory - 9, MinOwnMemory, 5000, firstBlock, spareSize - 11, spareSize}
	var kept [][]byte
	var wanted []string
	x := &RequestBatch{}
	for round := range 150 {
		var replies []string
		for i := range 1 + random.IntN(3) {
			value := func(size int) string { return bulk(strings.Repeat(string(rune('a'+(3*round+i)%26)), size)) }
			reply := value(sizes[random.IntN(len(sizes))])
			if round%50 == 0 {
				reply = value(maxTrusted + 1)
			}
			if n := random.IntN(4); n > 0 {
				reply = fmt.Sprintf("*%d\r\n%s", n, strings.Repeat(reply, n))
			}
			replies = append(replies, reply)
		}
		cuts := make([]int, 200)
		for i := range cuts {
			cuts[i] = 1 + random.IntN(1<<random.IntN(19))
		}
		x.Reset()
		x.Ends = batchOf(len(replies)).Ends
		x.SetRecycling(Recycling(random.IntN(3)))
		deliverInPieces(t, x, strings.Join(replies, ""), cuts...)
		for i, reply := range replies {
			require.True(t, reply == string(x.Reply(i)), "reply %d of round %d", i, round)
			if x.CanKeep(i) && random.IntN(3) == 0 {
				kept, wanted = append(kept, x.Reply(i)), append(wanted, reply)
			} else {
				x.RecycleAtReset(i)
			}
		}
	}
	for i := range kept {
		require.True(t, wanted[i] == string(kept[i]), "kept reply %d", i)
	}
}
