package node

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

func TestWriteDoesNotTakeOverAConnectionThatServesOnlyReads(t *testing.T) {
	for _, notMaster := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, p := newFakeNode(t, PoolOptions{})
			ofReads := mustShare(t, p)
			ofReads.Server.notMaster = notMaster
			ofWrites, _ := p.Shared(ShortWriteLane)
			require.Equal(t, !notMaster, ofWrites == ofReads)
		})
	}
}

func TestExpireIdleSparesWhatIsInUseOrHoldsCachedValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{})
		shared, givenBack, borrowed, tracked, recent := mustShare(t, p), mustBorrow(t, p), mustBorrow(t, p), mustBorrow(t, p), mustBorrow(t, p)
		p.shared[TrackedLane*maxShared].conn.Store(tracked)
		time.Sleep(time.Second)
		require.NoError(t, do(t.Context(), recent, exchange("a")))
		p.GiveBack(givenBack)
		p.GiveBack(recent)

		p.expireIdle(time.Second)
		require.True(t, shared.Closing())
		require.True(t, givenBack.Closing())
		require.False(t, borrowed.Closing())
		require.False(t, tracked.Closing())
		require.False(t, recent.Closing())
	})
}

func TestManyCallersShareOneDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		slow := make(chan struct{})
		n.setDial(func(context.Context) (net.Conn, error) { <-slow; return n.accept(), nil })
		conns := make(chan *Conn, 100)
		for range cap(conns) {
			go func() {
				c, err := getShared(t.Context(), p)
				if err != nil {
					t.Error(err)
				}
				conns <- c
			}()
		}
		synctest.Wait()
		close(slow)
		first := <-conns
		for range cap(conns) - 1 {
			require.Same(t, first, <-conns)
		}
		require.EqualValues(t, 1, n.dials.Load())
		require.Equal(t, Counts{Open: 1, Dials: 1}, p.Counts())
		require.Same(t, first, mustShare(t, p))
		require.NoError(t, do(t.Context(), first, exchange("a")))
	})
}

func TestClosedConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		first := mustShare(t, p)
		require.NoError(t, n.conns[0].Close())
		waitUntilClosed(first)
		require.Equal(t, Counts{Dials: 1}, p.Counts())
		second := mustShare(t, p)
		require.NotSame(t, first, second)
		require.Equal(t, Counts{Open: 1, Dials: 2}, p.Counts())
	})
}

// The old connection closes after its last reply.
func TestRetiredConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setServe(func(c *conntest.Peer) { c.ReadRequest(); time.Sleep(conn.LateAfter / 2); c.Reply(bulk("a")); c.Echo() })
		first := mustShare(t, p)
		x := submitAndWait(t, first, exchange("a"))
		first.Retire()
		n.setServe((*conntest.Peer).Echo)
		second := mustShare(t, p)
		require.NotSame(t, first, second)
		require.NoError(t, first.Err())
		require.Equal(t, 2, p.Counts().Open)
		require.NoError(t, <-x.err)
		require.ErrorIs(t, first.Err(), conn.ErrClosed)
		require.Equal(t, 1, p.Counts().Open)
	})
}
