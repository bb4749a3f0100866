package conn

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// zeroCopyBatch returns a RequestBatch with an ECHO request for each value. It adds the values with
// RequestBatch.AppendZeroCopy, so they are not copied.
func zeroCopyBatch(values ...[]byte) *RequestBatch {
	x := &RequestBatch{}
	for _, value := range values {
		x.Request = resp.AppendBulkHeader(append(x.Request, "*2\r\n$4\r\nECHO\r\n"...), len(value))
		x.AppendZeroCopy(value)
		x.Request = append(x.Request, "\r\n"...)
		x.Ends = append(x.Ends, x.Size())
	}
	return x
}

func randomBytes(n int) []byte {
	value := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(value)
	return value
}

// overTCPAndTLS runs a test over plain TCP and over TLS. Both are needed, because they handle the values passed to
// RequestBatch.AppendZeroCopy differently. Plain TCP writes these values directly to the socket, but TLS needs a copy.
func overTCPAndTLS(t *testing.T, test func(t *testing.T, s *socketPair)) {
	t.Run("TCP", func(t *testing.T) { test(t, connectTCP(t, false)) })
	t.Run("TLS", func(t *testing.T) { test(t, connectTCP(t, true)) })
}

func TestZeroCopyValuesArriveUnchanged(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		go s.p.Echo()
		const framing = len("*2\r\n$4\r\nECHO\r\n$262144\r\n\r\n")
		for _, sizes := range [][]int{
			{MinZeroCopy}, {maxPiece - framing}, {maxPiece - framing + 1}, {severalPieces + 1},
			{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, MinZeroCopy, 3 * maxPiece, MinZeroCopy + 1},
		} {
			var values [][]byte
			for _, size := range sizes {
				values = append(values, randomBytes(size))
			}
			x := zeroCopyBatch(values...)
			require.NoError(t, s.c.Do(t.Context(), x))
			s.c.Reclaim(x)
			for i, value := range values {
				require.True(t, bulk(string(value)) == string(x.Reply(i)), "value %d of %v", i, sizes)
			}
		}
	})
}

func TestValueMayChangeAfterReclaimWhileItsRequestIsWritten(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		require.NoError(t, s.ownSocket.SetWriteBuffer(128<<10))
		value := randomBytes(severalPieces - 100)
		want, x := string(value), zeroCopyBatch(value)
		require.NoError(t, s.c.Submit(x))
		_, err := s.p.Read(make([]byte, 1))
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, s.c.Wait(ctx, x), context.Canceled)
		s.c.Reclaim(x)
		clear(value)

		got := make([]byte, x.Size()-1)
		_, err = io.ReadFull(s.p, got)
		require.NoError(t, err)
		require.True(t, bytes.HasSuffix(got, []byte(bulk(want))))
	})
}

func TestQueuedZeroCopyBufferIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		blockWrites(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		x := zeroCopyBatch(randomBytes(2 * maxPiece))
		require.ErrorIs(t, c.Do(ctx, x), context.Canceled)
		c.Reclaim(x)
		require.True(t, c.Unsent(x, 0))

		next := submitAndWait(t, c, batch("next"))
		unblockWrites(p, t)
		require.Equal(t, []string{"ECHO", "next"}, p.ReadRequest())
		p.Reply(bulk("next"))
		next.requireReply(t, bulk("next"))
	})
}

func TestClosedConnectionDropsTheRestOfAZeroCopyBuffer(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		require.NoError(t, s.ownSocket.SetWriteBuffer(128<<10))
		x := zeroCopyBatch(make([]byte, 16<<20))
		require.NoError(t, s.c.Submit(x))
		s.c.Close()
		require.ErrorIs(t, s.c.Wait(t.Context(), x), ErrClosed)
		s.c.Reclaim(x)
		require.Empty(t, x.zeroCopy.parts)
		require.True(t, s.c.Unsent(x, 0))
	})
}

func TestLargePipelineKeepsItsPlaceIfTheSocketIsFull(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(128<<10))
	value := string(randomBytes(severalPieces - 100))
	large, next := batch("a", value, "b"), batch("next")
	require.NoError(t, s.c.Submit(large))
	require.NoError(t, s.c.Submit(next))
	go s.p.Echo()
	require.NoError(t, s.c.Wait(t.Context(), large))
	require.NoError(t, s.c.Wait(t.Context(), next))
	require.True(t, bulk(value) == string(large.Reply(1)))
	require.Equal(t, bulk("b"), string(large.Reply(2)))
	require.Equal(t, bulk("next"), string(next.Reply(0)))
}

func TestOnlyTheEndOfAPartlyWrittenPipelineIsUnsent(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(64<<10))
	require.NoError(t, s.peerSocket.SetReadBuffer(64<<10))
	x := batch("a", string(make([]byte, severalPieces-100)), "b")
	require.NoError(t, s.c.Submit(x))
	require.Equal(t, []string{"ECHO", "a"}, s.p.ReadRequest())
	s.c.Close()
	require.ErrorIs(t, s.c.Wait(t.Context(), x), ErrClosed)
	require.False(t, s.c.Unsent(x, 0))
	require.True(t, s.c.Unsent(x, 2))
}
