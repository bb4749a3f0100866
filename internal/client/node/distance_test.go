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

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A distantNode runs one request at a time. Each takes `delay`, and an ECHO takes `cost` on top.
type distantNode struct {
	*fakeNode
	pool        *Pool
	delay, cost atomic.Int64
}

func newDistantNode(t *testing.T, delay time.Duration) *distantNode {
	n, cpu := new(distantNode), make(chan struct{}, 1)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // for the last request
	n.fakeNode, n.pool = newFakeNode(t, PoolOptions{Limits: config.Limits{InFlight: 1000}, MaxBorrowed: 2, Handshake: Handshake{ClientName: "test"}})
	n.delay.Store(int64(delay))
	n.setServe(func(p *conntest.Peer) {
		for request := p.ReadRequest(); request != nil; request = p.ReadRequest() {
			cpu <- struct{}{}
			time.Sleep(time.Duration(n.delay.Load()))
			if request[0] == "ECHO" {
				time.Sleep(time.Duration(n.cost.Load()))
			}
			<-cpu
			p.Reply("+OK\r\n")
		}
	})
	n.call()
	return n
}

func (n *distantNode) call() {
	x := exchange("a")
	x.Flags |= conn.Shared
	assert.NoError(n.t, do(n.t.Context(), mustShare(n.t, n.pool), x))
}

func (n *distantNode) callBorrowed() {
	c := mustBorrow(n.t, n.pool)
	assert.NoError(n.t, do(n.t.Context(), c, exchange("a")))
	n.pool.GiveBack(c)
}

func repeatForTenMinutes(call func()) {
	for begun := time.Now(); time.Since(begun) < 10*time.Minute; time.Sleep(time.Second) {
		call()
	}
}

func TestDelaysFollowANodeThatMoves(t *testing.T) {
	distances := []time.Duration{1, 2, 3, 6, 30, 34, 36, 45} // two requests stay below conn.LateAfter, so no probe dials
	for _, from := range distances {
		for _, to := range distances {
			synctest.Test(t, func(t *testing.T) {
				n, want := newDistantNode(t, from*time.Millisecond), to*time.Millisecond
				n.delay.Store(int64(want))
				repeatForTenMinutes(n.call)
				assert.InDelta(t, want, n.pool.distance.Get(), float64(want/8+time.Millisecond), "from %d ms", from)
				assert.GreaterOrEqual(t, n.pool.timeToConnect(), n.pool.distance.Get())
				assert.LessOrEqual(t, n.pool.timeToConnect(), connectTrips*n.pool.distance.Get()+connectWork, "from %d ms", from)
				dials := 1
				if to > from || from*time.Millisecond > connectTrips*want+connectWork {
					dials++
				}
				assert.LessOrEqual(t, int(n.dials.Load()), dials, "only a longer or a much shorter distance costs a connection")
			})
		}
	}
}

// slowDials makes each further dial take the given time.
func (n *distantNode) slowDials(took time.Duration) {
	n.setDial(func(context.Context) (net.Conn, error) {
		time.Sleep(took)
		return n.accept(), nil
	})
}

func (n *distantNode) callFor(d time.Duration) {
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(time.Minute) {
		n.call()
	}
}

func TestConnectTimeFallsWhenDialsAreFastAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newDistantNode(t, time.Millisecond)
		n.slowDials(time.Second)
		n.delay.Store(int64(30 * time.Millisecond))
		n.callFor(10 * time.Minute)
		n.delay.Store(int64(time.Millisecond))
		n.callFor(10 * time.Minute)
		require.Greater(t, n.pool.timeToConnect(), time.Second, "the dials are still slow")

		n.slowDials(0)
		n.callFor(20 * time.Minute)
		require.Equal(t, time.Millisecond, n.pool.timeToConnect())
		require.Equal(t, time.Millisecond, n.pool.greetTime.Get())
		require.Equal(t, time.Millisecond, n.pool.anyConnectTime.Get())
	})
}

func TestDialsThatStaySlowAreRarelyRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newDistantNode(t, time.Millisecond)
		n.slowDials(time.Second)
		n.delay.Store(int64(30 * time.Millisecond))
		n.callFor(24 * time.Hour)
		require.Greater(t, n.pool.timeToConnect(), time.Second)
		require.LessOrEqual(t, int(n.dials.Load()), 2+9, "480 periods have 9 powers of two")

		// After a further slow time, the next check does not wait for the end of the long pause.
		n.delay.Store(int64(45 * time.Millisecond))
		n.callFor(10 * time.Minute)
		n.slowDials(0)
		n.callFor(20 * time.Minute)
		require.Equal(t, 45*time.Millisecond, n.pool.timeToConnect())
	})
}

func TestFirstCallAfterIdlenessRenewsTheDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newDistantNode(t, time.Millisecond)
		n.delay.Store(int64(30 * time.Millisecond))
		time.Sleep(10 * time.Minute)
		n.call()
		time.Sleep(3 * time.Second)
		require.Equal(t, 30*time.Millisecond, n.pool.distance.Get())
	})
}

func TestSlowCommandsDoNotBecomeTheDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newDistantNode(t, time.Millisecond)
		n.cost.Store(int64(20 * time.Millisecond))
		for range 20 {
			time.Sleep(30 * time.Second)
			n.call()
			require.Equal(t, time.Millisecond, n.pool.distance.Get())
		}
	})
}

func TestLastingOverloadDoesNotBecomeTheDistance(t *testing.T) {
	for _, call := range []func(*distantNode){(*distantNode).call, (*distantNode).callBorrowed} {
		synctest.Test(t, func(t *testing.T) {
			n := newDistantNode(t, time.Millisecond)
			n.delay.Store(int64(50 * time.Millisecond))
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() { repeatForTenMinutes(func() { call(n) }) })
			}
			callers.Wait()
			assert.Equal(t, time.Millisecond, n.pool.distance.Get())
			assert.Equal(t, time.Millisecond, n.pool.greetTime.Get())
		})
	}
}
