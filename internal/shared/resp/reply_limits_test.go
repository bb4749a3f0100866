package resp

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLimitsAreExactHoweverAReplyIsCut(t *testing.T) {
	for reply, option := range map[string]string{
		"$4\r\nabcd\r\n":                       "",
		"$5\r\nabcde\r\n":                      "BulkBytes",
		"$5\r\n":                               "BulkBytes",
		"=5\r\n":                               "BulkBytes",
		"!5\r\n":                               "BulkBytes",
		"*1\r\n$5\r\n":                         "BulkBytes",
		"*6\r\n" + strings.Repeat("_\r\n", 6):  "",
		"*7\r\n":                               "ReplyBytes",
		"%4\r\n":                               "ReplyBytes",
		">2000000000\r\n":                      "ReplyBytes",
		"*2\r\n$3\r\nabc\r\n$3\r\nabc\r\n":     "",
		"*2\r\n$3\r\nabc\r\n$4\r\nabcd\r\n":    "ReplyBytes",
		"+" + strings.Repeat("x", 20) + "\r\n": "ReplyBytes",
	} {
		for size := 1; size <= len(reply); size++ {
			s := Scanner{Limits: ReplyLimits{Bulk: 4, Reply: 22}}
			// Scan the same reply twice, and expect the same result both times:
			//   - A valid reply passes again, because the limits apply to each reply separately.
			//   - A reply that is too large fails again, because a Scanner keeps its error.
			for range 2 {
				var complete bool
				var err error
				for piece := range slices.Chunk([]byte(reply), size) {
					_, complete, err = s.Scan(piece)
				}
				require.Equal(t, option == "", complete, "%q in pieces of %d: %v", reply, size, err)
				if option != "" {
					require.ErrorIs(t, err, ErrReplyTooLarge, "%q", reply)
					require.ErrorContains(t, err, option, "%q", reply)
				}
			}
		}
	}
}

func TestCostOfMemoryCountsElementsAndCopies(t *testing.T) {
	for reply, want := range map[string]int{
		"$3\r\nabc\r\n":           9,
		"*0\r\n":                  4,
		"*2\r\n:1\r\n:2\r\n":      3*12 + 2*elementCost,
		"*1\r\n$3\r\nabc\r\n":     3*13 + elementCost,
		"%1\r\n:1\r\n:2\r\n":      3*12 + 2*elementCost + mapCost,
		"*1\r\n*1\r\n*1\r\n_\r\n": 3*15 + 3*elementCost + mapCost,
	} {
		for size := 1; size <= len(reply); size++ {
			for _, limit := range []int{want - 1, want} {
				s := Scanner{Limits: ReplyLimits{Reply: limit, CountsMemory: true}}
				var err error
				for range 2 { // the second reply starts at a cost of 0
					for piece := range slices.Chunk([]byte(reply), size) {
						_, _, err = s.Scan(piece)
					}
				}
				if limit < want {
					require.ErrorIs(t, err, ErrReplyTooLarge, "%q", reply)
				} else {
					require.NoError(t, err, "%q", reply)
					require.EqualValues(t, want, s.Cost(), "%q", reply)
				}
			}
		}
	}
}
