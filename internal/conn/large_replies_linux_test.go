//go:build !386 && !s390x

package conn

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/conn/conntest"
)

// connectWithoutIdleReader returns a socketPair whose CPU counts as busy, so that watchIdle does not begin to read.
func connectWithoutIdleReader(t *testing.T) *socketPair {
	busy := new(BusyCPU)
	busy.until.Store(time.Now().Add(time.Hour).UnixNano())
	own, peer := loopback(t)
	s := &socketPair{c: New(own, Options{BusyCPU: busy}), p: conntest.NewPeer(peer), ownSocket: own, peerSocket: peer}
	t.Cleanup(s.c.Close)
	return s
}

// submitBehindReader submits n exchanges. The caller of the first one becomes the reader when it calls Wait. The
// others count as sleeping, so their replies are read only if the reader reads ahead.
func (s *socketPair) submitBehindReader(t *testing.T, n int) []*Exchange {
	all := make([]*Exchange, n)
	s.c.mu.Lock()
	s.c.reading = true
	s.c.mu.Unlock()
	for i := range all {
		all[i] = exchange(strconv.Itoa(i))
		all[i].WaitsAtOnce, all[i].isReader = i > 0, i == 0
		require.NoError(t, s.c.Submit(all[i]))
	}
	return all
}

// replyInFull sends text, and returns when all of it is in the socket of the client.
func (s *socketPair) replyInFull(t *testing.T, text string) {
	require.NoError(t, s.ownSocket.SetReadBuffer(1<<20))
	s.p.Reply(text)
	buf := make([]byte, len(text))
	require.Eventually(t, func() (arrived bool) {
		_ = s.c.peeker.raw.Control(func(fd uintptr) {
			n, _, _ := syscall.Recvfrom(int(fd), buf, syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
			arrived = n == len(text)
		})
		return arrived
	}, time.Minute, 100*time.Microsecond)
}

func TestReaderOfALargeReplyReadsWhatHasArrivedForOthers(t *testing.T) {
	s := connectWithoutIdleReader(t)
	all, reply := s.submitBehindReader(t, 4), bulk(strings.Repeat("x", largeReply))
	s.replyInFull(t, reply+reply+reply+reply[:100])
	require.NoError(t, s.c.Wait(t.Context(), all[0]), "the reader does not wait for the incomplete reply")
	require.Equal(t, 1, s.c.Unanswered())

	s.p.Reply(reply[100:])
	for _, x := range all[1:] {
		require.NoError(t, s.c.Wait(t.Context(), x))
		require.True(t, reply == string(x.Reply(0)))
	}
}

func TestReaderOfASmallReplyDoesNotReadAhead(t *testing.T) {
	s := connectWithoutIdleReader(t)
	all, reply := s.submitBehindReader(t, 4), bulk(strings.Repeat("x", largeReply))
	s.replyInFull(t, bulk("small")+reply+reply+reply)
	require.NoError(t, s.c.Wait(t.Context(), all[0]))
	require.Equal(t, 3, s.c.Unanswered())
}

// The lock is released while the memory of a large reply is allocated. Callers may give up at that moment, and the
// connection may be closed.
func TestLargeRepliesReachTheirCallersWhileOthersGiveUp(t *testing.T) {
	s := connectTCP(t, false)
	go s.p.Echo()
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			for turn := range 100 {
				value := strings.Repeat(strconv.Itoa(caller), largeReply+997*turn)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+turn%10)*200*time.Microsecond)
				x := exchange(value)
				if err := do(ctx, s.c, x); err == nil && bulk(value) != string(x.Reply(0)) {
					t.Errorf("caller %d got a wrong reply in turn %d", caller, turn)
				}
				cancel()
				if caller == 0 && turn == 90 {
					s.c.Abort(ErrClosed)
				}
			}
		})
	}
	callers.Wait()
}
