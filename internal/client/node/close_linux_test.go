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
	for range 2 {
		peer, err := l.Accept()
		require.NoError(t, err)
		defer peer.Close()
		require.NoError(t, conntest.DropPackets(peer.(*net.TCPConn)))
	}
	n.setDial(nil)
	n.setServe(neverAnswer) // so the monitor does not take the connection for stalled

	read := onlyReads("a")
	require.NoError(t, own.Submit(onlyReads("b")))
	require.NoError(t, c.Submit(read))
	p.Retire()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	require.ErrorIs(t, c.Wait(ctx, read), conn.ErrStalled)
	require.True(t, own.HasWaitingCallers(), "a call with a connection of its own stays")
}
