package conn

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/stretchr/testify/require"
)

// The timeout is not exact: the connection closes after 1 to 1.5 times the write timeout.
func TestWriteTimeoutClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, Options{WriteTimeout: 10 * time.Second})
		for _, x := range []*RequestBatch{batch(string(make([]byte, 4<<20))), batch("behind")} {
			require.NoError(t, c.Submit(x))
		}
		start := time.Now()
		awaitClosed(c)
		require.ErrorIs(t, c.Err(), os.ErrDeadlineExceeded)
		took := time.Since(start)
		require.GreaterOrEqual(t, took, 10*time.Second)
		require.LessOrEqual(t, took, 15*time.Second)
	})
}

func TestSubmitDoesNotBlockOnAConnectionWithoutBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c := New(client, Options{ReadTimeout: time.Minute, WriteTimeout: time.Minute})
		defer func() { _ = server.Close(); c.Close() }()
		p := conntest.NewPeer(server)
		var all []*RequestBatch
		for i := range 10 {
			x := batch(fmt.Sprint(i))
			require.NoError(t, c.Submit(x))
			all = append(all, x)
		}
		go p.Echo()
		for i, x := range all {
			require.NoError(t, c.Wait(t.Context(), x))
			require.Equal(t, bulk(fmt.Sprint(i)), string(x.Reply(0)))
		}
	})
}

// The peer never reads, and there is no write timeout. So if a caller made a Write that can block, the test would hang.
func TestNoCallerWaitsForAFullSocket(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *socketPair) { requireCallersReturn(t, s.c, s.ownSocket) })
	t.Run("wrapped", func(t *testing.T) {
		nc, _ := loopback(t)
		c := New(struct{ *net.TCPConn }{nc}, Options{})
		defer c.Close()
		requireCallersReturn(t, c, nc)
	})
}

func requireCallersReturn(t *testing.T, c *Conn, own *net.TCPConn) {
	require.NoError(t, own.SetWriteBuffer(4<<10))
	for unsent, calls := 0, 0; unsent < 20; calls++ {
		require.Less(t, calls, 10_000, "the socket never became full")
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		x := batch(string(make([]byte, 4000)))
		require.ErrorIs(t, c.Do(ctx, x), context.DeadlineExceeded)
		cancel()
		if c.Unsent(x, 0) {
			unsent++
		}
	}
	require.NoError(t, c.Err())
}
