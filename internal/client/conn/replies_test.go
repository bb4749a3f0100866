package conn

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEveryCallerGetsItsOwnReplies(t *testing.T) {
	c, p := connect(t, Options{ReadTimeout: time.Minute})
	go p.Echo()
	var callers sync.WaitGroup
	for i := range 64 {
		callers.Go(func() {
			for j := range 200 {
				var texts []string
				for k := range rand.IntN(5) + 1 {
					texts = append(texts, fmt.Sprintf("%d:%d:%d", i, j, k))
				}
				x := batch(texts...)
				if err := c.Do(t.Context(), x); err != nil {
					t.Error(err)
					return
				}
				for k, text := range texts {
					if got := string(x.Reply(k)); got != bulk(text) {
						t.Errorf("%q, not %q", got, text)
					}
				}
			}
		})
	}
	callers.Wait()
	require.Zero(t, c.Unanswered())
}

func TestPushIsNoReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		push := ">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n"
		time.Sleep(time.Second)
		p.Reply(push)
		synctest.Wait()
		require.NoError(t, c.Err())
		go func() {
			p.ReadRequest()
			p.Reply(push + "$1\r\na")
			time.Sleep(time.Second)
			p.Reply("\r\n" + push)
		}()
		x := batch("a")
		require.NoError(t, c.Do(t.Context(), x))
		require.Equal(t, bulk("a"), string(x.Reply(0)))
		p.Reply("+OK\r\n")
		time.Sleep(time.Second)
		synctest.Wait()
		require.ErrorIs(t, c.Err(), errUnrequested)
	})
}

// The test splits the stream at every position, even between a push message and its attributes.
func TestAttributesOfPushAreNoReply(t *testing.T) {
	stream := "|1\r\n+k\r\n+v\r\n>1\r\n+p\r\n" + bulk("a")
	for cut := range len(stream) {
		synctest.Test(t, func(t *testing.T) {
			c, p := connect(t, Options{})
			x := batch("a")
			require.NoError(t, c.Submit(x))
			p.ReadRequest()
			go func() {
				p.Reply(stream[:cut])
				time.Sleep(time.Millisecond)
				p.Reply(stream[cut:])
			}()
			require.NoError(t, c.Wait(t.Context(), x))
			require.Equal(t, bulk("a"), string(x.Reply(0)))
		})
	}
}

func TestBrokenConnectionKeepsRepliesThatArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		first := batch("a", "b")
		go func() {
			p.ReadRequest()
			p.Reply(bulk("a"))
			require.NoError(t, p.Close())
		}()
		err := c.Do(t.Context(), first)
		require.Error(t, err)
		require.Equal(t, 1, first.Answered())
		require.Equal(t, bulk("a"), string(first.Reply(0)))
		require.False(t, c.Unsent(first, 1), "it was sent, so it may have been executed")
	})
}

// A reply that arrives before the request is written must close the connection. If it were accepted, all later replies
// would go to the wrong callers.
func TestReplyBeforeRequestClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		x := batch(string(make([]byte, 1<<20)))
		require.NoError(t, c.Submit(x))
		synctest.Wait()
		p.Reply("+OK\r\n")
		require.ErrorIs(t, c.Wait(t.Context(), x), errUnrequested)
		require.Zero(t, x.Answered())
		require.True(t, c.Unsent(x, 0))
	})
}
