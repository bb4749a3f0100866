package node

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// checkOutAll asks for n connections, and returns how many callers have one after a while. The callers keep them.
func checkOutAll(p *Pool, use Use, bytes, n int) (inUse int) {
	for range n {
		p.borrow(use, Demand{Bytes: bytes})
	}
	time.Sleep(time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queue(use).inUse
}

func TestFewDialsRunAndBorrowersTakeReturnedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		first := mustBorrow(t, p)
		var dials atomic.Int64
		n.setDial(func(ctx context.Context) (net.Conn, error) { dials.Add(1); <-ctx.Done(); return nil, ctx.Err() })
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() {
				c, err := getBorrowed(t.Context(), p)
				if assert.NoError(t, err) {
					p.GiveBack(c)
				}
			})
		}
		synctest.Wait()
		p.GiveBack(first)
		callers.Wait()
		require.EqualValues(t, fewDials, dials.Load())
	})
}

func TestBorrowerWhoLeavesCostsNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setServe(func(c *conntest.Peer) { time.Sleep(cleanWithin / 2); c.Echo() })
		c, x := mustBorrow(t, p), exchange("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.Error(t, do(ctx, c, x))
		time.Sleep(cleanWithin / 2) // a pipe has no buffer, so the request is written only now
		p.GiveBack(c)
		time.Sleep(2 * cleanWithin)
		require.Same(t, c, mustBorrow(t, p))
	})
}

func TestBulkyRequestsAreLimitedByTheirSize(t *testing.T) {
	for bytes, want := range map[int]int{2 << 20: 16, 8 << 20: 4, 100 << 20: leastLarge} {
		synctest.Test(t, func(t *testing.T) {
			_, p := newFakeNode(t, PoolOptions{})
			require.Equal(t, want, checkOutAll(p, Bulky, bytes, 50))
			require.Equal(t, 50, checkOutAll(p, Writing, 0, 50), "other borrowers do not wait for them")
		})
	}
}

func TestMaxActiveLimitsBlockingCallsAndAllOtherBorrowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{MaxActive: 10, BorrowTimeout: time.Second})
		require.Equal(t, 10, checkOutAll(p, Blocking, 0, 11))
		require.Equal(t, 7, checkOutAll(p, Reading, 0, 7))
		require.Equal(t, 3, checkOutAll(p, Watching, 0, 7))
		_, err := getBorrowed(t.Context(), p)
		require.ErrorIs(t, err, ErrPoolTimeout)
		require.ErrorContains(t, err, "MaxActiveConns is 10")
		require.EqualValues(t, 20, n.dials.Load())
		require.Equal(t, 1, checkOutAll(p, Querying, 0, 1))
	})
}

func TestCheckoutsThatAGradientLimitAllows(t *testing.T) {
	const ms, callers = time.Millisecond, 1000
	for name, test := range map[string]struct {
		delay, cost time.Duration // of a reply, and for each checkout
		leave       bool          // some callers leave before their replies
		halfLeave   bool
		low, high   int
	}{
		"a fast node":       {cost: ms / 100, low: callers, high: callers},
		"10 ms of work":     {cost: ms / 10, leave: true, low: 90, high: 110},
		"a slow node":       {cost: 5 * ms, low: largePool, high: 2 * largePool},
		"a harmful queue":   {cost: 5 * ms, leave: true, low: smallPool, high: 2 * smallPool},
		"a distant node":    {delay: 200 * ms, low: callers, high: callers},
		"distant and slow":  {delay: 50 * ms, cost: ms, leave: true, low: 70, high: 100},
		"half of it wasted": {delay: 50 * ms, cost: ms, leave: true, halfLeave: true, low: 35, high: 50},
	} {
		var g gradientLimit
		now, inUse := time.Unix(1, 0), smallPool
		for i := range 20_000 {
			took := test.delay + time.Duration(inUse)*test.cost
			now = now.Add(took / time.Duration(inUse))
			if test.leave {
				g.noteLeft(now)
			}
			g.note(now, took, test.delay, inUse, !test.halfLeave || i%2 == 0)
			inUse = min(g.limit(now), inUse+1, callers)
		}
		assert.GreaterOrEqual(t, inUse, test.low, name)
		assert.LessOrEqual(t, inUse, test.high, name)
		assert.Greater(t, g.limit(now.Add(time.Minute)), callers, "%s: checkouts without replies are in no queue", name)
	}
}
