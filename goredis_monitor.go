package slotmesh

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/dispatch"
)

// Monitor picks one master and runs MONITOR on it. Each command that the master reports is sent to ch.
// See redis.MonitorCmd.
//
// MonitorCmd.Stop does not close the connection. The connection stays open until ctx ends or the client is closed.
func (c *Client) Monitor(ctx context.Context, ch chan string) *redis.MonitorCmd {
	m, err := c.newMonitor(ctx)
	if err != nil {
		// The error must be returned in a MonitorCmd, but go-redis exports no constructor for that type. So call
		// facade.Monitor only to create the command. This call sends nothing to a node, because the router rejects
		// MONITOR.
		cmd := c.facade.Monitor(ctx, ch)
		cmd.SetErr(err)
		return cmd
	}
	cmd := m.client.Monitor(ctx, ch)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cmd = cmd
	if m.closed {
		cmd.Stop()
	}
	return cmd
}

// newMonitor returns a monitor for a random master.
func (c *Client) newMonitor(ctx context.Context) (*monitor, error) {
	if err := dispatch.SenderOf(c).AwaitSlotMap(ctx); err != nil {
		return nil, err
	}
	shards := c.SlotMap().Shards()
	if len(shards) == 0 {
		return nil, ErrUncovered
	}
	m := new(monitor)
	o, err := c.monitorOptions(ctx, shards[rand.IntN(len(shards))].Master.Addr)
	if err != nil {
		return nil, err
	}
	o.PoolSize = 1
	o.ReadTimeout = -1 // no timeout: MONITOR sends nothing while the node executes no commands
	o.Dialer = m.dialer(o.Dialer)
	m.client = redis.NewClient(o)
	return m, c.nodes.closeAfter(ctx, m)
}

// monitorOptions returns new options that lead to a master.
func (c *Client) monitorOptions(ctx context.Context, master string) (*redis.Options, error) {
	if c.factory != nil {
		return c.factory.options(ctx, master)
	}
	return c.optionsFor(master), nil
}

// A monitor holds the go-redis client and the connection for one MONITOR command.
//
// When the first lines of MONITOR output arrive, the go-redis pool sees unexpected data and tries to close the
// connection. To keep the connection open, the monitor wraps it in a keptConn, which ignores Close. The connection is
// really closed in monitor.Close.
type monitor struct {
	client *redis.Client

	mu     sync.Mutex
	cmd    *redis.MonitorCmd // nil until MONITOR is sent
	conns  []net.Conn
	closed bool
}

func (m *monitor) dialer(dial redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.closed {
			_ = conn.Close()
			return nil, ErrClosed
		}
		m.conns = append(m.conns, conn)
		return &keptConn{Conn: conn}, nil
	}
}

// Close closes the monitor's client and connection. It also stops the MonitorCmd, which would otherwise try to read
// forever.
//
// The connection must be closed first. MonitorCmd.Stop waits for the current read, and that read would block if the
// node stopped sending in the middle of a line.
func (m *monitor) Close() error {
	err := m.client.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	for _, conn := range m.conns {
		_ = conn.Close()
	}
	if m.cmd != nil {
		m.cmd.Stop()
	}
	return err
}

// monitorPause is how long one read of redis.MonitorCmd waits for the next line. It is also the longest time that
// MonitorCmd.Stop can block.
const monitorPause = 50 * time.Millisecond

var monitorRequest = []byte("*1\r\n$7\r\nmonitor\r\n")

// keptConn is a connection that stays open when go-redis calls Close.
//
// Once MONITOR has been sent, Read waits at most monitorPause for a new line before it returns a timeout.
// Each timeout gives redis.MonitorCmd a chance to notice that Stop was called.
type keptConn struct {
	net.Conn
	monitors bool // true once MONITOR has been sent
	inLine   bool // the last Read ended in the middle of a line
}

func (c *keptConn) Close() error { return nil }

func (c *keptConn) Write(p []byte) (int, error) {
	c.monitors = c.monitors || bytes.Equal(p, monitorRequest)
	return c.Conn.Write(p)
}

func (c *keptConn) Read(p []byte) (n int, err error) {
	if !c.monitors {
		return c.Conn.Read(p)
	}
	end := time.Now().Add(monitorPause)
	deadline := end
	if c.inLine {
		deadline = time.Time{}
	}
	if err = c.SetReadDeadline(deadline); err == nil {
		n, err = c.Conn.Read(p)
	}
	if n == 0 && err != nil {
		time.Sleep(time.Until(end)) // redis.MonitorCmd ignores a broken connection, and would read it in a busy loop
	}
	if n > 0 {
		c.inLine = p[n-1] != '\n'
	}
	return n, err
}
