package node

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

// In the order of their arrival, each call takes three round trips, so a quarter of one is left to spare.
func TestLoopingCallersOfAFullPoolMeetTheirDeadlines(t *testing.T) {
	const trip, pool = 20 * time.Millisecond, 10
	synctest.Test(t, func(t *testing.T) {
		_, p := newFakeNode(t, PoolOptions{HeldLimit: conn.HeldLimit{PoolSize: pool}})
		p.distance.Note(trip)
		var callers sync.WaitGroup
		var failed atomic.Int32
		for i := range 3 * pool {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * trip / pool)
				for range 50 {
					ctx, cancel := context.WithTimeout(t.Context(), 3*trip+trip/4)
					c, opening, _ := p.borrow(Unshared, Demand{})
					if opening != nil {
						c, _ = opening.Wait(ctx)
					}
					cancel()
					if c == nil {
						failed.Add(1)
						continue
					}
					time.Sleep(trip)
					p.GiveBack(c)
				}
			})
		}
		callers.Wait()
		require.Zero(t, failed.Load())
	})
}

func TestUnsharedConnectionsStayOpenIfTheirCallersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{HeldLimit: conn.HeldLimit{PoolSize: 50}})
		n.setDial(func(context.Context) (net.Conn, error) { time.Sleep(50 * time.Millisecond); return n.accept(), nil })
		p.connectTime.Note(50 * time.Millisecond)
		for range 40 {
			_, opening, _ := p.borrow(Unshared, Demand{})
			time.AfterFunc(time.Millisecond, opening.Leave)
		}
		time.Sleep(3 * surplusFor)
		require.Equal(t, 40, p.Counts().Idle)
	})
}
