package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

func TestBorrowedConnectionsAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		a, b, c := mustBorrow(t, p), mustBorrow(t, p), mustBorrow(t, p)
		require.NotSame(t, a, b)
		require.NotSame(t, b, c)
		require.Equal(t, Counts{Open: 3, Dials: 3}, p.Counts())
		p.GiveBack(b)
		p.GiveBack(c)
		p.GiveBack(a)
		require.Equal(t, Counts{Open: 3, Idle: 3, Dials: 3}, p.Counts())
		require.Same(t, a, mustBorrow(t, p), "the one used last")
		require.Same(t, c, mustBorrow(t, p))
		require.Same(t, b, mustBorrow(t, p))
		require.EqualValues(t, 3, n.dials.Load())
		require.NotSame(t, a, mustShare(t, p), "a borrowed connection is not shared")
	})
}

func TestConnectionWhoseRoleIsUncheckedServesOnlyQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{Handshake: Handshake{CheckRole: true}})
		_, opening, _ := p.borrow(Querying, Demand{})
		ofQuery, err := opening.Wait(t.Context())
		require.NoError(t, err)
		p.GiveBack(ofQuery)
		for _, use := range []Use{Reading, Writing, Bulky, Watching, Blocking} {
			idle, opening, _ := p.borrow(use, Demand{})
			require.Nil(t, idle)
			c, err := opening.Wait(t.Context())
			require.NoError(t, err)
			require.NotSame(t, ofQuery, c)
		}
		again, _, _ := p.borrow(Querying, Demand{})
		require.Same(t, ofQuery, again)
	})
}

func TestClosedBorrowedConnectionsAreNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		a, b := mustBorrow(t, p), mustBorrow(t, p)
		p.GiveBack(a)
		require.NoError(t, n.conns[0].Close())
		waitUntilClosed(a)
		require.Equal(t, Counts{Open: 1, Dials: 2}, p.Counts())
		require.NoError(t, n.conns[1].Close())
		waitUntilClosed(b)
		p.GiveBack(b)
		c := mustBorrow(t, p)
		require.NotSame(t, a, c)
		require.NotSame(t, b, c)
		require.Equal(t, Counts{Open: 1, Dials: 3}, p.Counts())
	})
}

func TestIdleConnectionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{})
		var all []*Conn
		for range 2 * maxIdle {
			all = append(all, mustBorrow(t, p))
		}
		for _, c := range all {
			p.GiveBack(c)
		}
		require.Equal(t, 2*maxIdle, p.Counts().Idle, "the next borrowers may come soon")
		time.Sleep(surplusFor + 1)
		require.Equal(t, Counts{Open: maxIdle, Idle: maxIdle, Dials: 2 * maxIdle}, p.Counts())
	})
}

func TestBorrowerGetsPoolTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{MaxBorrowed: 2, BorrowTimeout: time.Second})
		a := mustBorrow(t, p)
		mustBorrow(t, p)
		start := time.Now()
		_, err := getBorrowed(t.Context(), p)
		require.ErrorIs(t, err, ErrPoolTimeout)
		require.Equal(t, time.Second, time.Since(start))
		require.Equal(t, Counts{Open: 2, Dials: 2, Timeouts: 1}, p.Counts())

		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		_, err = getBorrowed(ctx, p)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second*3/2, time.Since(start))

		time.AfterFunc(time.Second/4, func() { p.GiveBack(a) })
		require.Same(t, a, mustBorrow(t, p), "it gets the connection that was given back")
		require.Equal(t, time.Second*7/4, time.Since(start))
		require.EqualValues(t, 2, n.dials.Load())
		synctest.Wait()
		require.EqualValues(t, 1, p.Counts().Timeouts)
	})
}

// Without BorrowTimeout, callers wait as long as necessary. They get connections in the order
// in which they began to wait.
func TestBorrowersWaitInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{MaxBorrowed: 1})
		c := mustBorrow(t, p)
		var got []int
		var callers sync.WaitGroup
		for i := range 5 {
			callers.Go(func() {
				mine, err := getBorrowed(t.Context(), p)
				if err != nil || mine != c {
					t.Error(err, "not the connection that was given back")
				}
				got = append(got, i)
				p.GiveBack(mine)
			})
			synctest.Wait()
		}
		time.Sleep(time.Hour)
		p.GiveBack(c)
		callers.Wait()
		require.Equal(t, []int{0, 1, 2, 3, 4}, got)
	})
}

// If a borrower stops waiting, the connection that it would have received goes to the next borrower.
func TestConnectionOfLeftBorrowerIsReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{MaxBorrowed: 1})
		a := mustBorrow(t, p)
		ctx, cancel := context.WithCancel(t.Context())
		_, opening, _ := p.borrow(Reading, Demand{})
		p.GiveBack(a) // the waiting caller gets this connection
		synctest.Wait()
		cancel()
		c, err := opening.Wait(ctx)
		// The connection is ready and ctx is cancelled, so Wait may return either the connection or an error.
		if err != nil {
			require.ErrorIs(t, err, context.Canceled)
			require.Equal(t, Counts{Open: 1, Idle: 1, Dials: 1}, p.Counts())
			c = mustBorrow(t, p)
		}
		require.Same(t, a, c)
		p.GiveBack(c)

		// Make the dialer ignore its context. It returns a connection only after the caller that wanted to borrow one
		// has given up.
		require.NoError(t, n.conns[0].Close())
		waitUntilClosed(a)
		slow := make(chan struct{})
		n.setDial(func(context.Context) (net.Conn, error) { <-slow; return n.accept(), nil })
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = getBorrowed(ctx, p)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		close(slow)
		synctest.Wait()
		mustBorrow(t, p) // the borrower that gave up no longer holds a permit
	})
}

func TestConnectionWithMissingRepliesIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setServe(func(c *conntest.Peer) { c.ReadRequest(); time.Sleep(time.Minute) })
		c := mustBorrow(t, p)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, do(ctx, c, exchange("a")), context.DeadlineExceeded)
		p.GiveBack(c)
		require.Zero(t, p.Counts().Idle)
		time.Sleep(cleanWithin + 1)
		require.ErrorIs(t, c.Err(), conn.ErrClosed)
		require.Equal(t, Counts{Dials: 1}, p.Counts())
		n.setServe((*conntest.Peer).Echo)
		require.NotSame(t, c, mustBorrow(t, p))
		time.Sleep(time.Hour)
	})
}

// Many callers borrow connections, cancel their waits and return connections at random. The number of borrowed
// connections must stay within the limit, no connection may have two borrowers, and no permit may leak.
func TestRandomBorrowersStayWithinLimit(t *testing.T) {
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			const most = 5
			n, p := newFakeNode(t, PoolOptions{MaxBorrowed: most, BorrowTimeout: 20 * time.Millisecond})
			n.setDial(func(ctx context.Context) (net.Conn, error) {
				time.Sleep(time.Duration(rand.Int64N(int64(10 * time.Millisecond))))
				if rand.IntN(10) == 0 {
					return refuseDial(ctx)
				}
				return n.accept(), nil
			})
			var held sync.Map
			var inUse atomic.Int32
			var callers sync.WaitGroup
			for range 24 {
				callers.Go(func() {
					for range 50 {
						ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.Int64N(int64(40*time.Millisecond))))
						c, err := getBorrowed(ctx, p)
						if err == nil {
							if _, twice := held.LoadOrStore(c, true); twice || inUse.Add(1) > most {
								t.Error("too many connections are borrowed, or one twice")
							}
							switch rand.IntN(5) {
							case 0:
								_ = do(ctx, c, exchange("a"))
							case 1:
								c.Retire()
							default:
								time.Sleep(time.Duration(rand.Int64N(int64(5 * time.Millisecond))))
							}
							held.Delete(c)
							inUse.Add(-1)
							p.GiveBack(c)
						}
						var failed *ConnectError
						if err != nil && !errors.Is(err, ErrPoolTimeout) && !errors.As(err, &failed) && ctx.Err() == nil {
							t.Error(err)
						}
						cancel()
					}
				})
			}
			callers.Wait()
			time.Sleep(time.Second)
			n.setDial(nil)
			p.mu.Lock()
			taken, given := p.queue(Reading).callers(), len(p.borrowed)
			p.mu.Unlock()
			require.Zero(t, taken)
			require.Zero(t, given)
			for range most {
				mustBorrow(t, p)
			}
			require.Equal(t, most, p.Counts().Open)
		})
	}
}

// A borrower may give up just after its dial has failed. Such a dial must not count towards fewDials, and a slow dial must
// outlive its borrower. Otherwise borrowers with short timeouts would never get a connection.
func TestSlowDialContinuesAfterBorrowersLeftFailedDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setDial(refuseDial)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for left := 0; left < fewDials; {
			_, opening, _ := p.borrow(Reading, Demand{})
			synctest.Wait()
			if _, err := opening.Wait(ended); errors.Is(err, context.Canceled) { // Wait may return the error of the context or the error of the dial
				left++
			}
		}

		n.setDial(func(context.Context) (net.Conn, error) { time.Sleep(time.Second); return n.accept(), nil })
		_, err := getBorrowed(ended, p)
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(2 * time.Second)
		require.Equal(t, 1, p.Counts().Idle, "the connection waits for the next borrower")
	})
}
