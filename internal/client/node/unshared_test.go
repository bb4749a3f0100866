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

// The callers keep a connection for one round trip. In the order of their arrival, each call would meet its deadline.
func TestLoopingCallersOfAFullPoolMeetTheirDeadlines(t *testing.T) {
	const trip, pool = 20 * time.Millisecond, 10
	for name, c := range map[string]struct {
		callers        int
		deadline, halt time.Duration
	}{
		"a round trip to spare": {callers: 3 * pool, deadline: 4 * trip},
		"after a halt":          {callers: 5 * pool, deadline: 15 * trip, halt: 11 * trip},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, p := newFakeNode(t, PoolOptions{HeldLimit: conn.HeldLimit{PoolSize: pool}})
				p.distance.Note(trip)
				var callers sync.WaitGroup
				var failed atomic.Int32
				begun := time.Now()
				for i := range c.callers {
					callers.Go(func() {
						time.Sleep(time.Duration(i) * trip / pool)
						for time.Since(begun) < 5*time.Second {
							ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
							var err error
							borrowed, opening := p.Borrow(Unshared, Demand{})
							if opening != nil {
								borrowed, err = opening.Wait(ctx)
							}
							cancel()
							if err == nil {
								if time.Since(begun)/trip == time.Second/trip {
									time.Sleep(c.halt)
								}
								time.Sleep(trip)
								p.GiveBack(borrowed)
							} else if time.Since(begun) > 3*time.Second {
								failed.Add(1)
							}
						}
					})
				}
				callers.Wait()
				require.Zero(t, failed.Load())
			})
		})
	}
}

func TestUnsharedConnectionsStayOpenIfTheirCallersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{HeldLimit: conn.HeldLimit{PoolSize: 50}})
		n.setDial(func(context.Context) (net.Conn, error) { time.Sleep(50 * time.Millisecond); return n.accept(), nil })
		p.connectTime.Note(50 * time.Millisecond)
		for range 40 {
			_, opening := p.Borrow(Unshared, Demand{})
			time.AfterFunc(time.Millisecond, opening.Leave)
		}
		time.Sleep(3 * surplusFor)
		require.Equal(t, 40, p.Counts().Idle)
	})
}
