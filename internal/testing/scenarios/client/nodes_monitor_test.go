//go:build integration

package client_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A monitoredConn acts as a normal connection until the client writes MONITOR. It drops that command. From then on,
// Read calls the function `reply` instead of reading from the connection.
type monitoredConn struct {
	net.Conn
	reply    func(c net.Conn, p []byte) (int, error)
	monitors atomic.Bool
}

func (c *monitoredConn) Write(p []byte) (int, error) {
	if string(p) == "*1\r\n$7\r\nmonitor\r\n" {
		c.monitors.Store(true)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *monitoredConn) Read(p []byte) (int, error) {
	if c.monitors.Load() {
		return c.reply(c.Conn, p)
	}
	return c.Conn.Read(p)
}

// startMonitor returns a client that runs MONITOR. After that command, the function `reply` handles each Read on the
// connection.
func startMonitor(c *harness.Cluster, reply func(net.Conn, []byte) (int, error)) *slotmesh.Client {
	integration.SkipWithRace(c.T, "redis.MonitorCmd has a data race of its own")
	client := c.Connect(func(o *slotmesh.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := c.Dialer(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &monitoredConn{Conn: conn, reply: reply}, nil
		}
	})
	client.Monitor(c.Context(), make(chan string, 10)).Start()
	return client
}

// redis.MonitorCmd ignores read errors and reads again at once. After the connection has broken, this loop must not
// keep a CPU busy.
func TestSized_MonitorPausesAfterItsConnectionHasBroken(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		var reads atomic.Int64
		begun := time.Now()
		startMonitor(c, func(net.Conn, []byte) (int, error) {
			reads.Add(1)
			return 0, io.EOF
		})
		c.Eventually("the monitor reads again", func() bool { return reads.Load() > 3 })
		require.LessOrEqual(c.T, reads.Load(), 2+time.Since(begun).Milliseconds()/50)
	})
}

func TestSized_CloseEndsAMonitorWhoseNodeHangsWithinALine(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		var reads atomic.Int64
		client := startMonitor(c, func(conn net.Conn, p []byte) (int, error) {
			if reads.Add(1) == 1 {
				return copy(p, "+O"), nil
			}
			return conn.Read(p)
		})
		c.Eventually("the monitor waits for the rest of the line", func() bool { return reads.Load() > 1 })
		var closed atomic.Bool
		go func() { closed.Store(client.Close() == nil) }()
		c.Eventually("Close returns", closed.Load)
	})
}
