//go:build integration

package difftest

import (
	"fmt"
	"net"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// replyTimeout limits the wait for one reply. It is so long that only a node
// that hangs exceeds it.
const replyTimeout = 20 * time.Second

// conn is a connection that returns replies without decoding them.
type conn struct {
	net.Conn
	scanner resp.Scanner
	buf     []byte
	start   int // start of the current reply in buf
	scanned int
}

func dial(addr string) (*conn, error) {
	c, err := net.DialTimeout("tcp", addr, replyTimeout)
	if err != nil {
		return nil, err
	}
	// Free the port as soon as the connection closes. Otherwise thousands of short runs would leave thousands of
	// ports in TIME_WAIT.
	if err := c.(*net.TCPConn).SetLinger(0); err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// send writes requests. It invalidates all replies that `receive` has returned so far.
func (c *conn) send(requests []byte) error {
	if c.start < len(c.buf) {
		return fmt.Errorf("unexpected data %q", c.buf[c.start:])
	}
	c.buf, c.start, c.scanned = c.buf[:0], 0, 0
	if err := c.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return err
	}
	_, err := c.Write(requests)
	return err
}

// receive returns the next reply. The reply is valid until the next call of the method `send`.
func (c *conn) receive() ([]byte, error) {
	for {
		n, complete, err := c.scanner.Scan(c.buf[c.scanned:])
		c.scanned += n
		if err != nil {
			return nil, fmt.Errorf("%w: %q", err, c.buf[c.start:])
		}
		if complete {
			reply := c.buf[c.start:c.scanned:c.scanned]
			c.start = c.scanned
			return reply, nil
		}
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

// fill reads once from the connection. Replies that were already returned stay valid: if buf
// is too small, fill allocates a new buffer.
func (c *conn) fill() error {
	if cap(c.buf)-len(c.buf) < 4096 {
		c.buf = append(make([]byte, 0, 2*cap(c.buf)+16384), c.buf...)
	}
	n, err := c.Read(c.buf[len(c.buf):cap(c.buf)])
	c.buf = c.buf[:len(c.buf)+n]
	if n > 0 {
		return nil
	}
	return err
}
