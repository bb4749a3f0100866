package node

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// While a node answers no probes, waiting requests must stay on their connection. The whole node is silent, so moving
// them to another connection would not help.
func TestSilentNodeIsProbedUntilItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, first, blocked, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, exchange("a"))
		var pings atomic.Int32
		n.setServe(func(c *conntest.Peer) {
			if pings.Add(1) < 4 {
				_, _ = io.Copy(io.Discard, c)
				return
			}
			c.Echo()
		})
		waiting := submitAndWait(t, first, repeatable("b"))
		time.Sleep(3 * probeTimeout)
		waiting.requireStillWaits(t)
		require.True(t, first.Accepts())
		time.Sleep(time.Second)
		waiting.requireSentAway(t)
		require.EqualValues(t, 4, pings.Load())
		close(over)
		require.NoError(t, <-blocked.err)
	})
}

func TestFailedProbesStopWhenReplyArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p, first, blocked, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, exchange("a"))
		n.setDial(refuseDial)
		time.Sleep(10 * time.Second)
		blocked.requireStillWaits(t)
		require.True(t, first.Accepts())
		require.NotZero(t, p.Counts().Failures)
		close(over)
		require.NoError(t, <-blocked.err)
		time.Sleep(time.Second)
		asked := n.dials.Load()
		time.Sleep(time.Hour)
		require.Equal(t, asked, n.dials.Load(), "there are no probes after the reply")
	})
}

func TestOnlyOneProbeRunsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{ReadTimeout: time.Minute})
		n.setServe(func(c *conntest.Peer) {
			for args := c.ReadRequest(); args != nil; args = c.ReadRequest() {
				time.Sleep(2 * conn.LateAfter)
				c.Reply(bulk(args[len(args)-1]))
			}
		})
		c := mustShare(t, p)
		var dialling atomic.Int32
		n.setDial(func(ctx context.Context) (net.Conn, error) {
			defer dialling.Add(-1)
			if dialling.Add(1) > 1 {
				t.Error("two probes run at once")
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		for range 100 {
			require.NoError(t, do(t.Context(), c, exchange("a")))
		}
	})
}

func TestCloseDoesNotWaitForProbe(t *testing.T) {
	for _, dials := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, p, _, blocked, over := newStalledPool(t, PoolOptions{}, exchange("a"))
			n.setServe(over.serve)
			if dials {
				n.setDial(func(ctx context.Context) (net.Conn, error) { <-over; return nil, io.EOF })
			}
			time.Sleep(conn.LateAfter + time.Millisecond)
			start := time.Now()
			p.Close()
			require.ErrorIs(t, <-blocked.err, conn.ErrClosed)
			require.Zero(t, time.Since(start))
			require.Zero(t, p.Counts().Open)
			close(over)
		})
	}
}

// A halfOpenBreaker refuses all attempts once its only trial is running.
type halfOpenBreaker struct{ inTrial atomic.Bool }

func (b *halfOpenBreaker) Allow() (func(error), error) {
	if b.inTrial.Load() {
		return nil, errBreakerOpen
	}
	return func(error) {}, nil
}

func (b *halfOpenBreaker) IsOpen() bool { return false }

func TestNodeBecomesSuspectInTimeIfTheBreakerRefusesProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const suspectAfter = 250 * time.Millisecond // in the pause after the third probe
		var breaker halfOpenBreaker
		n, p := newFakeNode(t, PoolOptions{ReadTimeout: time.Second, SuspectAfter: suspectAfter, Breaker: &breaker})
		n.setServe(func(c *conntest.Peer) { _, _ = io.Copy(io.Discard, c) })
		c := mustShare(t, p)
		breaker.inTrial.Store(true)
		unanswered := submitAndWait(t, c, exchange("a"))
		time.Sleep(conn.LateAfter + suspectAfter + time.Millisecond)
		require.Equal(t, Suspect, p.monitor.health())
		require.Error(t, <-unanswered.err)
	})
}
