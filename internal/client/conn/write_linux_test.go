//go:build !386 && !s390x

package conn

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// isWriting reports whether a goroutine has the role of the writer.
func (s *socketPair) isWriting() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.c.writing
}

// fillSocket submits requests that the peer does not read, until the socket is full and a background goroutine writes.
// The socket has taken only a part of the last request, or nothing of it.
func (s *socketPair) fillSocket(t *testing.T) (all []*RequestBatch, values []string) {
	require.NoError(t, s.ownSocket.SetWriteBuffer(128<<10))
	require.NoError(t, s.peerSocket.SetReadBuffer(128<<10))
	for !s.isWriting() {
		s.c.yield.skip = maxPenalty // the caller tries to write, instead of waiting for other callers
		require.Less(t, len(all), 1000, "the socket never became full")
		value := strconv.Itoa(len(all)) + string(randomBytes(50_001))
		all, values = append(all, batch(value)), append(values, value)
		require.NoError(t, s.c.Submit(all[len(all)-1]))
	}
	return all, values
}

func TestCallerWritesItsRequestWhileTheSocketAcceptsIt(t *testing.T) {
	s := connectTCP(t, false)
	all, _ := s.fillSocket(t)
	written := all[:len(all)-1]
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	require.Greater(t, len(written)*all[0].Size(), 2*maxCopied)
	for _, x := range written {
		require.GreaterOrEqual(t, s.c.flushed, s.c.requestEnd(x))
	}
}

func TestRestOfAPartlyWrittenRequestComesBeforeLaterRequests(t *testing.T) {
	s := connectTCP(t, false)
	all, values := s.fillSocket(t)
	all, values = append(all, batch("later")), append(values, "later")
	require.NoError(t, s.c.Submit(all[len(all)-1]))
	go s.p.Echo()
	for i, x := range all {
		require.NoError(t, s.c.Wait(t.Context(), x))
		require.True(t, bulk(values[i]) == string(x.Reply(0)), "reply %d of %d", i, len(all))
	}
}

func TestRequestBehindAFullSocketIsUnsent(t *testing.T) {
	s := connectTCP(t, false)
	all, _ := s.fillSocket(t)
	require.NoError(t, s.c.Submit(batch(string(make([]byte, 2<<20))))) // keeps the socket full
	later := batch("later")
	require.NoError(t, s.c.Submit(later))
	s.c.Close()
	for _, x := range all[:len(all)-1] {
		require.ErrorIs(t, s.c.Wait(t.Context(), x), ErrClosed)
		require.False(t, s.c.Unsent(x, 0))
	}
	require.ErrorIs(t, s.c.Wait(t.Context(), later), ErrClosed)
	require.True(t, s.c.Unsent(later, 0))
}

func TestRequestIsUnsentIfItsCallerCouldWriteNothing(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(128<<10))
	first, second := batch(string(randomBytes(50_000))), batch(string(randomBytes(50_000)))
	require.NoError(t, s.c.Submit(first))
	require.NoError(t, s.ownSocket.CloseWrite())
	require.Error(t, s.c.Do(t.Context(), second))
	require.False(t, s.c.Unsent(first, 0))
	require.True(t, s.c.Unsent(second, 0))
}

func TestRequestIsNotUnsentIfOnlyTheWriteOfTheRestFails(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(4<<10))
	require.NoError(t, s.peerSocket.SetReadBuffer(4<<10))
	x := batch("complete", string(randomBytes(maxPiece-100)))
	require.NoError(t, s.c.Submit(x))
	require.True(t, s.isWriting(), "the socket has taken only a part")
	require.NoError(t, s.ownSocket.CloseWrite())
	require.Error(t, s.c.Wait(t.Context(), x))
	require.False(t, s.c.Unsent(x, 0))
}
