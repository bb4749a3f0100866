//go:build !386 && !s390x

package conn

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/testseed"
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
// other callers are registered as waiting, but do not read. So only readAhead can read their replies.
func (s *socketPair) submitBehindReader(t *testing.T, n int) []*Exchange {
	all := make([]*Exchange, n)
	s.c.mu.Lock()
	s.c.reading = true
	s.c.ticking = true // keeps Conn.tick from waking the other callers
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

// Half of the callers have very short deadlines. They give up before their requests are written, or while the reader
// allocates memory for their replies. The socket buffer is small, so many writes are partial.
func TestRepliesReachTheirCallersWhileOthersGiveUp(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.SetWriteBuffer(70<<10))
	go s.p.Echo()
	var callers sync.WaitGroup
	seed := testseed.First(t)
	for caller := range 16 {
		random, patient := rand.New(rand.NewPCG(seed, uint64(caller))), caller%2 == 0
		callers.Go(func() {
			for range 100 {
				value := strings.Repeat(strconv.Itoa(random.IntN(1000)), 1+random.IntN(1<<(10+random.IntN(6))))
				timeout := time.Minute
				if !patient {
					timeout = time.Duration(random.IntN(3)*random.IntN(500)) * time.Microsecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				x := exchange(value, "a")
				x.WaitsAtOnce = random.IntN(2) == 0
				err := do(ctx, s.c, x)
				cancel()
				if err == nil && string(x.Reply(0)) != bulk(value) || err != nil && patient {
					t.Errorf("caller %d got a wrong reply or an error: %v", caller, err)
					return
				}
			}
		})
	}
	callers.Wait()
}

// The test holds the lock, so the other goroutine can end the exchange only while reserve allocates. The test repeats
// reserve until that has happened.
func TestReserveLeavesAnExchangeAloneThatHasEndedMeanwhile(t *testing.T) {
	for name, end := range map[string]func(*Conn, *Exchange){
		"given up": (*Conn).abandon,
		"closed":   func(c *Conn, _ *Exchange) { c.abortLocked(ErrClosed) },
	} {
		c, x := connectWithoutIdleReader(t).c, exchange("a")
		require.NoError(t, c.Submit(x))
		var ended, open bool
		var memory int
		c.mu.Lock()
		go func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			end(c, x)
			ended, memory = true, cap(x.replies.partial)
		}()
		for giveUp := time.Now().Add(time.Minute); !ended && time.Now().Before(giveUp); {
			x.replies.dropPartial()
			open = c.reserve(x, 1, maxTrusted/2)
		}
		released, closeErr, memoryAfter := ended, c.closeErr, cap(x.replies.partial)
		c.mu.Unlock()
		require.True(t, released, "reserve never released the lock")
		require.Equal(t, closeErr == nil, open, name)
		require.Equal(t, memory, memoryAfter, name)
	}
}
