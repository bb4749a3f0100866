package conn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// requireReplyAfterCancel requires that a caller whose context has ended gets the reply to x without waiting.
func requireReplyAfterCancel(t *testing.T, c *Conn, x *Exchange, reply string) {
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
			x := exchange(text)
			require.NoError(t, c.Submit(x))
			time.Sleep(unattendedAfter)
			synctest.Wait()
			requireReplyAfterCancel(t, c, x, bulk(text))
		}
	})
}

func TestUnattendedReplyIsReadAfterAnotherReaderHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		reader := submitAndWait(t, c, exchange("a"))
		x := exchange("b")
		require.NoError(t, c.Submit(x))
		p.ReadRequest()
		p.ReadRequest()
		time.Sleep(2 * unattendedAfter)
		p.Reply(bulk("a"))
		reader.requireReply(t, bulk("a"))
		go p.Reply(bulk("b"))
		time.Sleep(unattendedAfter)
		synctest.Wait()
		requireReplyAfterCancel(t, c, x, bulk("b"))
	})
}

func TestUnattendedReaderDoesNotDelayACancelledCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		x := exchange("a")
		require.NoError(t, c.Submit(x))
		p.ReadRequest()
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*unattendedAfter)
		defer cancel()
		time.Sleep(2 * unattendedAfter)
		require.ErrorIs(t, c.Wait(ctx, x), context.DeadlineExceeded)
		require.Equal(t, 3*unattendedAfter, time.Since(start))

		next := submitAndWait(t, c, exchange("b"))
		p.ReadRequest()
		p.Reply(bulk("a") + bulk("b"))
		next.requireReply(t, bulk("b"))
	})
}
