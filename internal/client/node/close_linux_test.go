package node

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

func TestReadLeavesARetiredPoolIfItIsCutOff(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	n, p := newFakeNode(t, PoolOptions{})
	n.setDial(func(context.Context) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) })
	own, c := mustBorrow(t, p), mustShare(t, p)
	_, opening, _ := p.borrow(Unshared, Demand{})
	unshared, err := opening.Wait(t.Context())
	require.NoError(t, err)
	for range 3 {
		peer, err := l.Accept()
		require.NoError(t, err)
		defer peer.Close()
		require.NoError(t, conntest.DropPackets(peer.(*net.TCPConn)))
	}
	n.setDial(nil)
	n.setServe(neverAnswer) // so the monitor does not take the connection for stalled

	reads := map[*Conn]*conn.RequestBatch{own: onlyReads("a"), c: onlyReads("b"), unshared: onlyReads("c")}
	for c, read := range reads {
		require.NoError(t, c.Submit(read))
		require.Eventually(t, c.MayAnswerSoon, 10*time.Second, time.Millisecond, "the read is written")
	}
	p.Retire()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	require.ErrorIs(t, c.Wait(ctx, reads[c]), conn.ErrStalled)
	require.ErrorIs(t, unshared.Wait(ctx, reads[unshared]), conn.ErrStalled)
	require.Never(t, func() bool { return !own.HasWaitingCallers() }, conn.LateAfter, time.Millisecond, "a call with a connection of its own stays")
}
