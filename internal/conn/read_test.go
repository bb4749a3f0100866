package conn

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestReadBufferGrowsOnlyForManySmallReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadBuffer: 4 * minBuffer})
		bufferAfter := func(replies, size int) int {
			reply := bulk(strings.Repeat("x", size))
			caller := submitAndWait(t, c, exchange(slices.Repeat([]string{"a"}, replies)...))
			p.Reply(strings.Repeat(reply, replies))
			caller.requireReply(t, reply)
			return len(c.buf)
		}
		require.Equal(t, minBuffer, bufferAfter(10, 100))
		require.Equal(t, minBuffer, bufferAfter(1, 8*minBuffer))
		require.Equal(t, 4*minBuffer, bufferAfter(500, 100))
	})
}
