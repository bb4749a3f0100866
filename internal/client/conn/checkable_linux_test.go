package conn

import (
	"crypto/tls"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheckableFailsOnlyAfterTheNodeHasClosed(t *testing.T) {
	for _, reset := range []bool{false, true} {
		own, peer := loopback(t)
		require.Same(t, own, Checkable(own))
		c := Checkable(tls.Client(own, &tls.Config{MinVersion: tls.VersionTLS13})).(syscall.Conn)

		_, err := peer.Write([]byte("a session ticket"))
		require.NoError(t, err)
		require.Eventually(t, func() bool { return newPeeker(own).state() == bytesToRead }, 10*time.Second, time.Millisecond)
		raw, err := c.SyscallConn()
		require.NoError(t, err)
		require.NoError(t, raw.Read(func(uintptr) bool { t.Error("go-redis can see the unread bytes"); return true }))

		if reset {
			require.NoError(t, peer.SetLinger(0))
		}
		require.NoError(t, peer.Close())
		require.Eventually(t, func() bool { _, err := c.SyscallConn(); return err != nil }, 10*time.Second, time.Millisecond)
	}
}
