package conn

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNothingIsWrittenAfterPushAndCloseByNode(t *testing.T) {
	for range 20 {
		onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
			s.requireBatchWorks(t)
			s.p.Reply(">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n")
			require.NoError(t, s.p.Close())
			s.waitForFIN(t)
			s.waitUntilIdle(t)
			s.requireSubmitFails(t)
		})
	}
}

// waitForFIN waits until the FIN of the peer has arrived, even if there are unread bytes
// before it.
func (s *socketPair) waitForFIN(t *testing.T) {
	t.Helper()
	raw, err := s.ownSocket.SyscallConn()
	require.NoError(t, err)
	const closeWait = 8
	require.Eventually(t, func() bool {
		state := 0
		err := raw.Control(func(fd uintptr) {
			info, _ := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
			state = info & 0xff
		})
		return err != nil || state == closeWait
	}, 10*time.Second, 50*time.Microsecond)
}

func TestZeroCopyBufferIsUnsentIfItsFirstWriteFails(t *testing.T) {
	s := connectTCP(t, false)
	require.NoError(t, s.ownSocket.CloseWrite())
	x := zeroCopyBatch(make([]byte, MinZeroCopy))
	require.ErrorIs(t, s.c.Do(t.Context(), x), syscall.EPIPE)
	require.True(t, s.c.Unsent(x, 0))
}
