//go:build integration && unix

package node

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

// stopProcess stops this process for 0.6 s, as may happen on an overloaded machine.
func stopProcess(t *testing.T) {
	t.Helper()
	require.NoError(t, exec.Command("/bin/sh", "-c", "kill -STOP $PPID; /bin/sleep 0.6; kill -CONT $PPID").Run())
}

// The test stops the client process while the client waits for the reply to a probe. The missing reply must not make
// the node Suspect, because a stopped client cannot read replies. The node becomes Suspect only if it is still silent
// after the process has resumed.
func TestStoppedProcessDoesNotMakeNodeSuspect(t *testing.T) {
	const doubt = 300 * time.Millisecond
	for _, answers := range []bool{true, false} {
		changes := make(chan HealthChange, 10)
		n, p := newFakeNode(t, PoolOptions{
			ReadTimeout: time.Minute, SuspectAfter: doubt, OnChange: func(c HealthChange) { changes <- c },
		})
		over := make(silence)
		n.setServe(over.serve)
		c := mustShare(t, p)
		done, start := make(chan error, 1), time.Now()
		go func() { done <- do(t.Context(), c, exchange("a")) }()
		require.Eventually(t, p.monitor.watching.Load, 10*time.Second, time.Millisecond, "the reply is late")
		stopProcess(t)
		if answers {
			close(over)
			require.NoError(t, <-done)
			timer := time.NewTimer(doubt)
			<-timer.C
			require.Empty(t, changes)
			continue
		}
		require.Equal(t, Suspect, (<-changes).To)
		require.GreaterOrEqual(t, time.Since(start), conn.LateAfter+600*time.Millisecond+doubt-50*time.Millisecond)
		close(over)
		require.NoError(t, <-done)
		require.Equal(t, Up, (<-changes).To)
	}
}
