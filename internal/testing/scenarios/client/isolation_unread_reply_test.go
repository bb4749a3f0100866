//go:build integration && unix

package client_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"syscall"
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
	peeked    int
}

func (c *unscheduledConn) Read(p []byte) (int, error) {
	if c.starves {
		<-c.scheduled
		n, err := c.peek(p)
		c.starves = n == 0 // the read deadline has passed meanwhile, so the first try gets no bytes
		return n, err
	}
	if _, err := io.CopyN(io.Discard, c.TCPConn, int64(c.peeked)); err != nil {
		return 0, err
	}
	c.peeked = 0
	n, err := c.TCPConn.Read(p)
	c.starves = bytes.Contains(p[:n], []byte("starve"))
	return n, err
}

// peek leaves the bytes in the socket until the next Read. A caller may give up as soon as the socket is empty, even if
// the reader has not yet delivered its reply.
func (c *unscheduledConn) peek(p []byte) (n int, err error) {
	socket, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	waitErr := socket.Read(func(fd uintptr) bool {
		n, _, err = syscall.Recvfrom(int(fd), p, syscall.MSG_PEEK)
		return !errors.Is(err, syscall.EAGAIN)
	})
	c.peeked = max(n, 0)
	return c.peeked, cmp.Or(waitErr, err)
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
