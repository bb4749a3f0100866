package node

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A silence is a channel that keeps a fake node from replying. Closing the channel ends the silence.
type silence chan struct{}

// serve sends no reply until the silence ends.
func (s silence) serve(c *conntest.Peer) {
	<-s
	c.Echo()
}

// newStalledPool returns a pool whose first shared connection is stalled. It stalls the connection by sending the
// given exchange, which the node does not answer.
func newStalledPool(t *testing.T, opts PoolOptions, by *conn.RequestBatch) (*fakeNode, *Pool, *Conn, *waitingCaller, silence) {
	t.Helper()
	n, p := newFakeNode(t, opts)
	over := make(silence)
	n.setServe(over.serve)
	first := mustShare(t, p)
	n.setServe((*conntest.Peer).Echo)
	return n, p, first, submitAndWait(t, first, by), over
}

// While the first shared connection is stalled, new exchanges use a second connection.
func TestStalledConnectionOpensAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p, first, blocked, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, exchange("a"))
		waiting := submitAndWait(t, first, repeatable("b"))
		time.Sleep(conn.LateAfter)
		waiting.requireSentAway(t)
		require.EqualValues(t, 2, n.dials.Load(), "one for the probe")

		second := mustShare(t, p)
		require.NotSame(t, first, second)
		require.NoError(t, do(t.Context(), second, repeatable("b")))
		require.Same(t, second, mustShare(t, p))
		require.EqualValues(t, 3, n.dials.Load())
		require.Equal(t, 3, p.Counts().Open)

		blocked.requireStillWaits(t)
		close(over)
		require.NoError(t, <-blocked.err)
		require.Same(t, first, mustShare(t, p), "the first connection works again")
		require.EqualValues(t, 3, n.dials.Load())
	})
}

// If the node answers probes but the reply to a read is late, the connection may be faulty. So all later exchanges
// must switch to another connection, even those that are not safe to repeat.
func TestConnectionStalledByRepeatableExchangeIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p, first, blocked, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, repeatable("a"))
		time.Sleep(conn.LateAfter)
		synctest.Wait()
		second := mustShare(t, p)
		require.NotSame(t, first, second)
		require.Same(t, second, mustShare(t, p))
		close(over)
		require.NoError(t, <-blocked.err)
		require.Same(t, first, mustShare(t, p))
	})
}

func TestLastSharedConnectionIsUsedIfAllAreStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{ReadTimeout: time.Minute})
		over := make(silence)
		n.setServe(func(c *conntest.Peer) { // the node replies to PING, but not to ECHO
			for args := c.ReadRequest(); args != nil; args = c.ReadRequest() {
				if args[0] == "ECHO" {
					<-over
				}
				c.Reply(bulk(args[len(args)-1]))
			}
		})
		var all []*Conn
		var waiting []*waitingCaller
		for range maxShared {
			c := mustShare(t, p)
			require.False(t, slices.Contains(all, c))
			all, waiting = append(all, c), append(waiting, submitAndWait(t, c, repeatable("a")))
			time.Sleep(conn.LateAfter)
			synctest.Wait()
		}
		require.Same(t, all[maxShared-1], mustShare(t, p))
		require.Equal(t, maxShared+1, p.Counts().Open)
		close(over)
		for _, s := range waiting {
			require.NoError(t, <-s.err)
		}
		require.Same(t, all[0], mustShare(t, p))
	})
}

// A gateway has dropped a connection, and the first probe too. The calls that have waited for the node start as soon as it
// is reported as Up. By then the pool must know which connection to avoid.
func TestRecoveredNodeDoesNotOfferItsSilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dropped *Conn
		accepts := make(chan bool, 1)
		opts := PoolOptions{ReadTimeout: time.Minute, SuspectAfter: 300 * time.Millisecond, OnChange: func(c HealthChange) {
			if c.To == Up {
				accepts <- dropped.Accepts()
			}
		}}
		n, p := newFakeNode(t, opts)
		over := make(silence)
		defer close(over)
		n.setServe(over.serve)
		dropped = mustShare(t, p)
		write := submitAndWait(t, dropped, exchange("a"))
		time.Sleep(conn.LateAfter + 2*opts.SuspectAfter)
		require.Equal(t, Suspect, p.Health())
		n.setServe((*conntest.Peer).Echo)
		require.False(t, <-accepts)
		write.requireStillWaits(t)
	})
}

func TestProbeAndSpareConnectionsCloseWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p, first, blocked, over := newStalledPool(t, PoolOptions{ReadTimeout: time.Minute}, exchange("a"))
		time.Sleep(2 * conn.LateAfter)
		spare := mustShare(t, p)
		for range 3 * surplusFor / spareFor {
			time.Sleep(spareFor / 2)
			require.NoError(t, do(t.Context(), spare, repeatable("b")), "a spare stays while it is used")
		}
		close(over)
		require.NoError(t, <-blocked.err)
		time.Sleep(surplusFor)
		require.Equal(t, Counts{Open: 1, Dials: 3}, p.Counts())
		require.Same(t, first, mustShare(t, p))
	})
}
