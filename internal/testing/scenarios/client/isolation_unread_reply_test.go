//go:build unix

package client_test

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// After the reply "starve", the reader of an unscheduledConn gets no CPU until `scheduled` is closed.
type unscheduledConn struct {
	*net.TCPConn
	scheduled <-chan struct{}
	starves   bool
}

func (c *unscheduledConn) Read(p []byte) (int, error) {
	if c.starves {
		<-c.scheduled
		defer time.Sleep(20 * time.Millisecond) // it loses the CPU again, when the socket is already empty
	}
	n, err := c.TCPConn.Read(p)
	c.starves = c.starves || bytes.Contains(p[:n], []byte("starve"))
	return n, err
}

func TestReadGetsTheReplyThatLayInItsSocketAtTheDeadline(t *testing.T) {
	harness.Config{Masters: 1}.Sockets(t, func(c *harness.Cluster) {
		scheduled := make(chan struct{})
		client := c.Connect(func(o *slotmesh.Options) {
			o.WriteGrace = harness.Timeout
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := new(net.Dialer).DialContext(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return &unscheduledConn{TCPConn: nc.(*net.TCPConn), scheduled: scheduled}, nil
			}
		})
		require.NoError(c.T, client.Set(c.Context(), "k", "starve", 0).Err())
		require.NoError(c.T, client.Get(c.Context(), "k").Err())
		const deadline = 2 * time.Second
		time.AfterFunc(deadline+100*time.Millisecond, func() { close(scheduled) })
		require.NoError(c.T, client.Get(c.Within(deadline), "k").Err())
	})
}
