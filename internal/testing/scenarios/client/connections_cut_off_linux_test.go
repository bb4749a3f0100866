//go:build integration

package client_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// plainSockets is a Dialer whose connections are not wrapped, so that the client can ask the kernel about them.
type plainSockets struct {
	mu   sync.Mutex
	open []*net.TCPConn
}

// use also takes away the read timeout, so a call that stays on a dead connection fails.
func (s *plainSockets) use(o *slotmesh.Options) {
	harness.NoReadTimeout(o)
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.open = append(s.open, nc.(*net.TCPConn))
		}
		return nc, err
	}
}

// cutOff drops the replies and acknowledgements on the open connections. Requests still arrive, and run.
func (s *plainSockets) cutOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, socket := range s.open {
		_ = conntest.DropPackets(socket) // some have been closed
	}
}

func withAndWithoutSharing(t *testing.T, test func(c *harness.Cluster, sockets *plainSockets)) {
	t.Parallel()
	for name, unshared := range map[string]bool{"shared": false, "unshared": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Config{Masters: 1}.Sockets(t, func(c *harness.Cluster) {
				sockets := new(plainSockets)
				c.Client = c.Connect(sockets.use, func(o *slotmesh.Options) { o.DisableConnSharing = unshared })
				require.NoError(c.T, c.Client.Incr(c.Context(), "runs").Err())
				require.NoError(c.T, c.Client.Get(c.Context(), "runs").Err())
				test(c, sockets)
			})
		})
	}
}

func TestReadLeavesAConnectionThatIsCutOff(t *testing.T) {
	withAndWithoutSharing(t, func(c *harness.Cluster, sockets *plainSockets) {
		sockets.cutOff()
		require.NoError(c.T, c.Client.Get(c.Context(), "runs").Err())
	})
}

func TestWriteAfterThatReadAvoidsTheOtherOldConnections(t *testing.T) {
	withAndWithoutSharing(t, func(c *harness.Cluster, sockets *plainSockets) {
		var overlapping sync.WaitGroup // so reads and writes get connections of their own
		for range 8 {
			overlapping.Go(func() {
				for range 20 {
					assert.NoError(c.T, errors.Join(c.Client.Get(c.Context(), "runs").Err(), c.Client.Incr(c.Context(), "other").Err()))
				}
			})
		}
		overlapping.Wait()
		sockets.cutOff()
		require.NoError(c.T, c.Client.Get(c.Context(), "runs").Err())
		require.NoError(c.T, c.Client.Incr(c.Within(10*time.Second), "runs").Err())
		require.Equal(c.T, "2", c.MustDo(c.Masters()[0], "get", "runs"))
	})
}

func TestWriteToAnotherNodeAfterThatReadTestsItsConnection(t *testing.T) {
	t.Parallel()
	harness.Config{Masters: 2}.Sockets(t, func(c *harness.Cluster) {
		sockets := new(plainSockets)
		c.Client = c.Connect(sockets.use)
		const read, written = "a", "b" // in the upper and the lower half of the slots
		require.NoError(c.T, errors.Join(c.Client.Incr(c.Context(), read).Err(), c.Client.Incr(c.Context(), written).Err()))
		sockets.cutOff()
		require.NoError(c.T, c.Client.Get(c.Context(), read).Err())
		runs, err := c.Client.Incr(c.Within(10*time.Second), written).Result()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 2, runs)
	})
}

func TestWriteStaysOnAConnectionThatIsCutOff(t *testing.T) {
	withAndWithoutSharing(t, func(c *harness.Cluster, sockets *plainSockets) {
		sockets.cutOff()
		// If the first attempt were only delayed, even an idempotent write could overwrite what its caller writes next.
		harness.RequireUnknown(c.T, c.Client.Incr(slotmesh.Idempotent(c.Within(time.Second)), "runs").Err())
		require.Equal(c.T, "2", c.MustDo(c.Masters()[0], "get", "runs"))
	})
}

func TestFirstWriteAfterAnIdleTimeLeavesAConnectionThatIsCutOff(t *testing.T) {
	withAndWithoutSharing(t, func(c *harness.Cluster, sockets *plainSockets) {
		time.Sleep(5 * time.Second)
		sockets.cutOff()
		require.NoError(c.T, c.Client.Incr(c.Context(), "runs").Err())
		require.Equal(c.T, "2", c.MustDo(c.Masters()[0], "get", "runs"))
	})
}

func TestDelayedReadRunsOnce(t *testing.T) {
	withAndWithoutSharing(t, func(c *harness.Cluster, _ *plainSockets) {
		const delay = 500 * time.Millisecond
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "strlen"}, Delay: delay})
		begun := time.Now()
		require.NoError(c.T, c.Client.StrLen(c.Context(), "runs").Err())
		require.GreaterOrEqual(c.T, time.Since(begun), delay)
		require.Len(c.T, c.Requests("strlen"), 1)
	})
}
