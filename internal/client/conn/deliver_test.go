package conn

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// The replies are plain or not, and the reads end anywhere, so runs begin and end inside batches and between them.
func TestEachBatchGetsItsRepliesOfARun(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			c, p := connect(t, Options{})
			var callers []*waitingCaller
			var replies []string
			for range 20 {
				x := batch(make([]string, 1+r.IntN(2)*r.IntN(2*maxPieces))...)
				if r.IntN(2) == 0 {
					x.Budget = new(ReplyBudget)
				}
				callers = append(callers, submitAndWait(t, c, x))
				for range x.Ends {
					p.ReadRequest()
					text := strings.Repeat(string(rune('a'+len(replies)%26)), r.IntN(1+[]int{9, 2 * maxTiny, 2 * MinOwnMemory}[r.IntN(3)]))
					kinds := []string{bulk(text), bulk(text), bulk(text), ":7\r\n", "+OK\r\n", "_\r\n", "$-1\r\n", ":-1\r\n", "*1\r\n" + bulk(text)}
					replies = append(replies, kinds[r.IntN(len(kinds))])
				}
			}
			for stream := strings.Join(replies, ""); stream != ""; {
				n := min(len(stream), 1+r.IntN(20_000))
				p.Reply(stream[:n])
				stream = stream[n:]
			}
			for _, caller := range callers {
				require.NoError(t, <-caller.err)
				x, want := caller.x, replies[:len(caller.x.Ends)]
				require.Equal(t, len(want), x.Answered())
				for i := range want {
					if want[i] != string(x.Reply(i)) {
						require.Equal(t, want[i], string(x.Reply(i)), "seed %d", seed)
					}
				}
				if x.Budget != nil {
					require.EqualValues(t, len(strings.Join(want, "")), x.Budget.spent.Load())
				}
				replies = replies[len(want):]
			}
		})
	}
}

func TestRunWithAReplyTooManyClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		caller := submitAndWait(t, c, batch("a"))
		p.ReadRequest()
		p.Reply(bulk("a") + bulk("b"))
		caller.requireReply(t, bulk("a"))
		require.ErrorIs(t, c.Err(), ErrProtocol)
	})
}
