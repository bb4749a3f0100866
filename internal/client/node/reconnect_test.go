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

// After Reconnect, new exchanges use new connections. Running exchanges finish on the old
// connections.
func TestReconnectReplacesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		n.setServe(func(c *conntest.Peer) { c.ReadRequest(); time.Sleep(conn.LateAfter / 2); c.Reply(bulk("a")); c.Echo() })
		first := mustShare(t, p)
		x := submitAndWait(t, first, exchange("a"))
		idle, taken := mustBorrow(t, p), mustBorrow(t, p)
		p.GiveBack(idle)
		n.setServe((*conntest.Peer).Echo)

		p.Reconnect()
		second := mustShare(t, p)
		require.NotSame(t, first, second)
		third := mustBorrow(t, p)
		require.NotSame(t, idle, third)
		p.GiveBack(third)
		p.GiveBack(taken)
		require.NotSame(t, taken, mustBorrow(t, p), "the old connection is not reused")
		require.NoError(t, first.Err())
		require.NoError(t, <-x.err)
		require.ErrorIs(t, first.Err(), conn.ErrClosed)
		require.NoError(t, do(t.Context(), second, exchange("b")))
	})
}

func TestReconnectIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := newFakeNode(t, PoolOptions{})
		for range 10 {
			before := n.dials.Load()
			for range 100 {
				p.Reconnect()
				mustShare(t, p)
			}
			require.LessOrEqual(t, n.dials.Load()-before, int32(2))
			time.Sleep(reconnectEvery)
		}
		require.GreaterOrEqual(t, n.dials.Load(), int32(10))
	})
}

// Reconnect must also replace a connection that is still being opened, because that dial may use the node's old IP
// address.
func TestReconnectReplacesConnectionBeingOpened(t *testing.T) {
	for name, get := range map[string]func(context.Context, *Pool) (*Conn, error){
		"shared":   func(ctx context.Context, p *Pool) (*Conn, error) { return getShared(ctx, p) },
		"borrowed": getBorrowed,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, p := newFakeNode(t, PoolOptions{})
				old := make(chan struct{})
				n.setDial(func(context.Context) (net.Conn, error) { <-old; return n.accept(), nil })
				got := make(chan *Conn, 1)
				go func() {
					c, _ := get(t.Context(), p)
					got <- c
				}()
				synctest.Wait()
				p.Reconnect()
				n.setDial(nil)
				close(old)
				require.True(t, (<-got).Closing())
				c, err := get(t.Context(), p)
				require.NoError(t, err)
				require.NoError(t, do(t.Context(), c, exchange("a")))
			})
		})
	}
}
