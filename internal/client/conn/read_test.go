package conn

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadBufferGrowsOnlyForManySmallReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{ReadBuffer: 4 * minBuffer})
		bufferAfter := func(replies, size int) int {
			reply := bulk(strings.Repeat("x", size))
			caller := submitAndWait(t, c, batch(slices.Repeat([]string{"a"}, replies)...))
			p.Reply(strings.Repeat(reply, replies))
			caller.requireReply(t, reply)
			return len(c.buf)
		}
		require.Equal(t, minBuffer, bufferAfter(10, 100))
		require.Equal(t, minBuffer, bufferAfter(1, 8*minBuffer))
		require.Equal(t, 4*minBuffer, bufferAfter(500, 100))
	})
}

// requireReplyAfterCancel requires that a caller whose context has ended gets the reply to x without waiting.
func requireReplyAfterCancel(t *testing.T, c *Conn, x *RequestBatch, reply string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	start := time.Now()
	require.NoError(t, c.Wait(ctx, x))
	require.Zero(t, time.Since(start))
	require.Equal(t, reply, string(x.Reply(0)))
}

func TestCancelledCallerWithoutSocketGetsRepliesThatArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		for _, text := range []string{"a", "b", "c"} {
			x := batch(text)
			require.NoError(t, c.Submit(x))
			synctest.Wait()
			requireReplyAfterCancel(t, c, x, bulk(text))
		}
	})
}

func TestCloseByNodeIsNoticedWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		require.NoError(t, c.Do(t.Context(), batch("a")))
		time.Sleep(time.Second)
		require.NoError(t, p.Close())
		synctest.Wait()
		require.ErrorIs(t, c.Err(), io.EOF)
		x := batch("b")
		require.ErrorIs(t, c.Submit(x), io.EOF, "nothing is sent")
	})
}

func TestReplyWithoutWaitingCallerIsReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		x := batch("a")
		require.NoError(t, c.Submit(x))
		p.ReadRequest()
		start := time.Now()
		p.Reply(bulk(string(make([]byte, 10<<20))))
		require.Zero(t, time.Since(start))
		require.NoError(t, c.Wait(t.Context(), x))
	})
}

// If the connection stayed open, the next caller would use it and would have to wait for the timeout.
func TestReadTimeoutAppliesWhileNoCallerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{ReadTimeout: time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, c.Do(ctx, batch("a")), context.DeadlineExceeded)
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, c.Submit(batch("b")), ErrSilent)
	})
}
