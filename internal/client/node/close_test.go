package node

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

func TestCloseEndsAllExchangesAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{MaxBorrowed: 2})
		n.setServe(func(c *conntest.Peer) { _, _ = io.Copy(io.Discard, c) })
		onShared := submitAndWait(t, mustShare(t, p), exchange("a"))
		mustBorrow(t, p)
		onBorrowed := submitAndWait(t, mustBorrow(t, p), exchange("b"))
		waiting := make(chan error, 1)
		go func() { _, err := getBorrowed(t.Context(), p); waiting <- err }()
		time.Sleep(conn.LateAfter / 2)

		start := time.Now()
		p.Close()
		require.ErrorIs(t, <-onShared.err, conn.ErrClosed)
		require.ErrorIs(t, <-onBorrowed.err, conn.ErrClosed)
		require.ErrorIs(t, <-waiting, conn.ErrClosed)
		_, err := getShared(t.Context(), p)
		require.ErrorIs(t, err, conn.ErrClosed)
		_, err = getBorrowed(t.Context(), p)
		require.ErrorIs(t, err, conn.ErrClosed)
		require.Zero(t, time.Since(start))
		require.Zero(t, p.Counts().Open)
		require.Zero(t, p.Counts().Idle)
		p.Close()
		require.EqualValues(t, 3, n.dials.Load(), "the closed pool dials no more")
	})
}

// Pool.allConns must include idle connections, because an idle connection may be borrowed just after allConns has
// returned. If that connection were missing from the list, it would never be closed.
func TestBorrowedConnectionIsClosedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{})
		p.GiveBack(mustBorrow(t, p))
		p.mu.Lock()
		all := p.allConns()
		c := p.takeIdle(Reading)
		p.mu.Unlock()
		require.Equal(t, []*Conn{c}, all)
	})
}

// After Retire, running exchanges still get their replies, but callers get no more
// connections.
func TestRetiredPoolFinishesItsExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		idle := mustBorrow(t, p)
		n.setServe(func(c *conntest.Peer) { c.ReadRequest(); time.Sleep(conn.LateAfter / 2); c.Reply(bulk("a")); c.Echo() })
		c, taken := mustShare(t, p), mustBorrow(t, p)
		p.GiveBack(idle)
		onShared, onBorrowed := submitAndWait(t, c, exchange("a")), submitAndWait(t, taken, exchange("a"))
		p.Retire()
		require.ErrorIs(t, idle.Err(), conn.ErrClosed)
		for _, get := range []func() (*Conn, error){
			func() (*Conn, error) { return getShared(t.Context(), p) },
			func() (*Conn, error) { return getBorrowed(t.Context(), p) },
		} {
			_, err := get()
			require.ErrorIs(t, err, conn.ErrClosed)
		}
		require.NoError(t, <-onShared.err)
		require.NoError(t, <-onBorrowed.err)
		require.ErrorIs(t, c.Err(), conn.ErrClosed)
		require.NoError(t, do(t.Context(), taken, exchange("a")), "it still belongs to the borrower")
		p.GiveBack(taken)
		require.ErrorIs(t, taken.Err(), conn.ErrClosed)
		require.Zero(t, p.Counts().Open)
	})
}

func onlyReads(texts ...string) *conn.RequestBatch {
	x := exchange(texts...)
	x.Flags |= conn.OnlyReads
	return x
}

func neverAnswer(c *conntest.Peer) { _, _ = io.Copy(io.Discard, c) }

// The node may be busy with that very read.
func TestSlowReadStaysInARetiredPoolWhoseNodeIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setServe(neverAnswer)
		read := submitAndWait(t, mustShare(t, p), onlyReads("a"))
		p.Retire()
		time.Sleep(time.Minute)
		read.requireStillWaits(t)
		require.EqualValues(t, 1, n.dials.Load())
	})
}

func TestCloseWhilePoolIsBusy(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			_, p := newFakeNode(t, PoolOptions{MaxBorrowed: 3, BorrowTimeout: time.Second})
			var callers sync.WaitGroup
			for i := range 16 {
				callers.Go(func() {
					for {
						c, err := getShared(t.Context(), p)
						if i%2 == 0 {
							c, err = getBorrowed(t.Context(), p)
						}
						if err == nil {
							err = do(t.Context(), c, exchange(fmt.Sprint(i)))
							time.Sleep(time.Duration(i) * time.Millisecond)
						}
						if i%2 == 0 && c != nil {
							p.GiveBack(c)
						}
						if errors.Is(err, conn.ErrClosed) {
							return
						}
						if err != nil {
							t.Error(err)
						}
					}
				})
			}
			time.Sleep(5 * time.Millisecond)
			p.Close()
			callers.Wait()
			require.Zero(t, p.Counts().Open)
		})
	}
}
