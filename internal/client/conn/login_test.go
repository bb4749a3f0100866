package conn

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestLoginShiftsNoReplyWhetherOrNotAuthIsAnswered(t *testing.T) {
	for replies, answered := range map[string]int{
		"+OK\r\n%0\r\n":                   2,
		"+OK\r\n-ERR unknown command\r\n": 2,
		"-WRONGPASS invalid\r\n%0\r\n":    2,
		"%1\r\n+proto\r\n:3\r\n":          1,
		"*2\r\n+proto\r\n:2\r\n":          1,
		"+PONG\r\n":                       1,
	} {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{})
			x := batch("auth", "hello")
			x.Flags |= IsLogin
			login, next := submitAndWait(t, c, x), submitAndWait(t, c, batch("next"))
			for _, b := range replies + bulk("next") {
				p.Reply(string(b))
				synctest.Wait()
			}
			require.NoError(t, <-login.err)
			require.Equal(t, answered, x.Answered(), "%q", replies)
			next.requireReply(t, bulk("next"))
		})
	}
}
