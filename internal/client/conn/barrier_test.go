package conn

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// inThreeParts returns a batch with the parts "a b", "c" and "d".
func inThreeParts() *RequestBatch {
	x := batch("a", "b", "c", "d")
	x.Barriers = []int{2, 3}
	return x
}

func TestNothingPassesABarrierAtWhichTheConnectionCloses(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		x := inThreeParts()
		require.NoError(t, s.c.Submit(x))
		s.p.Reply(bulk(s.p.ReadRequest()[1]))
		s.p.Reply(bulk(s.p.ReadRequest()[1]))
		require.Equal(t, "c", s.p.ReadRequest()[1])
		s.c.CloseAtBarrier(x)
		s.p.Reply(bulk("c"))
		require.ErrorIs(t, s.c.Wait(t.Context(), x), ErrClosed)
		require.Equal(t, 3, x.Answered())
		require.True(t, s.c.Unsent(x, 3))
		require.Empty(t, s.p.ReadRequest())
	})
}

func TestLaterBatchWaitsBehindTheBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		first, later := submitAndWait(t, c, inThreeParts()), submitAndWait(t, c, batch("later"))
		go p.Echo()
		first.requireReply(t, bulk("a"))
		later.requireReply(t, bulk("later"))
	})
}

func TestClosingAfterTheLastBarrierSparesTheNextBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		c.CloseAtBarrier(submitAndWait(t, c, inThreeParts()).x)
		require.NoError(t, c.Do(t.Context(), inThreeParts()))
	})
}

func TestWithdrawnBatchLeavesNoBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		blockWrites(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, c.Do(ctx, inThreeParts()), context.Canceled)
		later := submitAndWait(t, c, batch("later"))
		unblockWrites(p, t)
		go p.Echo()
		later.requireReply(t, bulk("later"))
	})
}
