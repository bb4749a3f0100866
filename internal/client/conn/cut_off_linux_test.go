package conn

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/client/window"
)

func readBatch(text string) *RequestBatch {
	x := batch(text)
	x.OnlyReads = true
	return x
}

func isCutOff(c *Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isCutOff()
}

// awaitLocked waits until a condition holds that needs c.mu.
func awaitLocked(t *testing.T, c *Conn, holds func() bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return holds()
	}, 10*time.Second, time.Millisecond)
}

// writeAlone submits x, and waits until it is in the socket.
func writeAlone(t *testing.T, c *Conn, x *RequestBatch) *RequestBatch {
	t.Helper()
	require.NoError(t, c.Submit(x))
	awaitLocked(t, c, func() bool { return c.flushed == c.appended })
	return x
}

// stallAtLateReply returns a function that waits until a reply is late, and then calls MarkStalled.
func stallAtLateReply(c *Conn) func() {
	late := make(chan int64, 1)
	c.SetOnLate(func(_ *Conn, reply int64) { late <- reply })
	return func() { c.MarkStalled(<-late) }
}

func TestOnlyReadsLeaveAConnectionThatIsCutOff(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		s.requireBatchWorks(t)
		require.False(t, isCutOff(s.c), "nothing is pending")
		stall := stallAtLateReply(s.c)
		require.NoError(t, conntest.DropPackets(s.peerSocket))
		first, write, last := writeAlone(t, s.c, readBatch("a")), writeAlone(t, s.c, batch("b")), writeAlone(t, s.c, readBatch("c"))
		stall()
		require.Len(t, first.result, 1)
		require.ErrorIs(t, s.c.Wait(t.Context(), first), ErrStalled)
		require.ErrorIs(t, s.c.Wait(t.Context(), last), ErrStalled)
		require.Empty(t, write.result)
	})
}

// The later requests stand for those whose acknowledgement is still on its way.
func TestSlowReadStaysAlthoughLaterRequestsAreUnacknowledged(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		stall := stallAtLateReply(s.c)
		slow := writeAlone(t, s.c, readBatch("a"))
		awaitLocked(t, s.c, func() bool { return s.c.peeker.unacknowledged() == 0 })
		require.NoError(t, conntest.DropPackets(s.peerSocket))
		for range 4 {
			writeAlone(t, s.c, batch("b"))
		}
		stall()
		require.Empty(t, slow.result)
	})
}

func TestConnectionIsNotCutOffBeforeItHasWritten(t *testing.T) {
	s := connectTCP(t, false)
	s.c.mu.Lock()
	s.c.writing = true
	s.c.mu.Unlock()
	require.NoError(t, s.c.Submit(readBatch("a")))
	require.False(t, isCutOff(s.c))
}

func TestUnixSocketIsNotCutOffWhileItsServerDoesNotRead(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	defer l.Close()
	nc, err := net.Dial("unix", l.Addr().String())
	require.NoError(t, err)
	c := New(nc, Options{})
	defer c.Close()
	writeAlone(t, c, readBatch("a"))
	require.False(t, isCutOff(c))
}

func TestWrappedSocketIsNotKnownToBeCutOff(t *testing.T) {
	own, peer := loopback(t)
	c := New(struct{ net.Conn }{own}, Options{})
	defer c.Close()
	require.NoError(t, conntest.DropPackets(peer))
	writeAlone(t, c, readBatch("a"))
	require.False(t, isCutOff(c))
}

// An acknowledgement takes a round trip, so its absence proves nothing sooner.
func TestReadThatIsNotYetLateStaysAlthoughItIsUnacknowledged(t *testing.T) {
	own, peer := loopback(t)
	distance := new(window.MinDelay)
	distance.Note(time.Hour)
	c := New(own, Options{Distance: distance})
	defer c.Close()
	require.NoError(t, conntest.DropPackets(peer))
	read := writeAlone(t, c, readBatch("a"))
	require.True(t, isCutOff(c))
	c.SendAwayReadsIfCutOff()
	require.Empty(t, read.result)
}
