//go:build integration

package clustertest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// Pause waits until the node has finished its current command, here a long DEBUG SLEEP. While Pause is waiting, Kill
// must still return immediately.
func TestKillDoesNotWaitForPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		addr := c.Masters()[0]
		dial(t, c, addr).send("DEBUG", "SLEEP", "1000")
		synctest.Wait()
		paused := make(chan error)
		go func() { paused <- c.Pause(addr) }()
		synctest.Wait()
		start := time.Now()
		require.NoError(t, c.Kill(addr))
		<-paused // the result does not matter: Pause fails, or it succeeded just before Kill
		require.Equal(t, time.Duration(0), time.Since(start))
		require.NoError(t, c.Restart(t.Context(), addr))
		require.NoError(t, c.Pause(addr))
		require.NoError(t, c.Resume(addr))
	})
}
