package transport

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// A gatedConn is a connection whose data must pass through the gates of a [Link]. The embedded Conn is the real
// connection to the peer.
type gatedConn struct {
	net.Conn
	link Link

	monitor
	readBy, writeBy deadline
	closed          bool
	abort           bool // if true, Close resets the connection; set by SetLinger

	// These fields hold the result of a Conn.Read that returned while a gate of the Link was blocking the data.
	late    []byte
	lateErr error
	hasLate atomic.Bool // `late` or `lateErr` is set; written only while the lock is held

	// backlog holds data that was written while the gate was shut. The method `flush` sends this data later.
	backlog ring
	// holding is true while the backlog has data, or while Close is waiting for the backlog to be sent. It
	// may be changed only while the lock is held.
	holding      atomic.Bool
	directWrites atomic.Int32 // number of calls of Write that are now writing directly to Conn
	flushing     bool         // the method `flush` is running
	writing      bool         // a call of Write is adding to the backlog; other calls wait, so that their data is not mixed
}

func (c *gatedConn) Read(p []byte) (int, error) {
	for {
		if c.link.In.IsShut() || c.hasLate.Load() {
			if n, err := c.readLate(p); n > 0 || err != nil {
				return n, err
			}
		}
		n, err := c.Conn.Read(p)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return n, c.timedOut("read", err)
		}
		if !c.link.In.IsShut() {
			return n, err
		}
		c.storeLate(p[:n], err)
	}
}

// readLate waits until the gate is open, and returns the data that arrived while the gate was shut. The result
// (0, nil) means that no data was stored, so the caller must read from c.Conn.
func (c *gatedConn) readLate(p []byte) (int, error) {
	c.Lock()
	defer c.Unlock()
	for {
		if err := c.waitError(&c.readBy); err != nil {
			return 0, opError(c, "read", err)
		}
		if !c.link.In.IsShut() {
			break
		}
		c.sleep(&c.readBy)
	}
	if n := copy(p, c.late); n > 0 {
		c.late = c.late[n:]
		c.hasLate.Store(len(c.late) > 0 || c.lateErr != nil)
		return n, nil
	}
	if len(c.late) > 0 {
		return 0, nil
	}
	err := c.lateErr
	c.late, c.lateErr = nil, nil
	c.hasLate.Store(false)
	return 0, err
}

// storeLate stores the data and the error that Read received while the gate was shut. readLate returns them after the
// gate opens.
func (c *gatedConn) storeLate(p []byte, err error) {
	c.Lock()
	defer c.Unlock()
	c.late = append(c.late, p...)
	c.lateErr = err
	c.hasLate.Store(len(c.late) > 0 || err != nil)
}

// timedOut returns the error to report when c.Conn has timed out. Normally this is err. If c is closed, it is
// net.ErrClosed, because Close causes the timeout on purpose: it sets a deadline in the past to interrupt Read and
// Write.
func (c *gatedConn) timedOut(op string, err error) error {
	c.Lock()
	defer c.Unlock()
	if c.closed {
		return opError(c, op, net.ErrClosed)
	}
	return err
}

// waitError returns an error if the connection is closed or the deadline d has passed.
// Otherwise it returns nil.
func (c *gatedConn) waitError(d *deadline) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case d.passed():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// gateOpened is called by a gate after the gate has opened.
func (c *gatedConn) gateOpened() {
	c.Lock()
	defer c.Unlock()
	c.startFlush()
	c.changed.Broadcast()
}

// Close closes the wrapped connection, c.Conn. If the gate is shut or there is unsent data in the backlog, the closing
// is delayed. The method `flush` then closes c.Conn after it has sent the backlog.
func (c *gatedConn) Close() error {
	c.Lock()
	defer c.Unlock()
	if c.closed {
		return opError(c, "close", net.ErrClosed)
	}
	c.closed = true
	c.readBy.drop()
	c.writeBy.drop()
	c.changed.Broadcast()
	if c.abort || (!c.holding.Load() && !c.link.Out.IsShut()) {
		return c.closeConn()
	}
	past := time.Unix(1, 0)
	c.Conn.SetDeadline(past) // interrupts the Read and the Write in progress
	c.holding.Store(true)
	c.startFlush()
	return nil
}

// closeConn closes Conn and removes this connection from the gates.
func (c *gatedConn) closeConn() error {
	c.link.In.remove(c)
	c.link.Out.remove(c)
	if c.abort {
		return Reset(c.Conn)
	}
	return c.Conn.Close()
}

// SetLinger sets the behavior of Close. If sec is 0, Close resets the connection, like the Close of a *net.TCPConn.
// With any other value, Close works as usual.
func (c *gatedConn) SetLinger(sec int) error {
	c.Lock()
	defer c.Unlock()
	if c.closed {
		return opError(c, "set", net.ErrClosed)
	}
	c.abort = sec == 0
	return nil
}

func (c *gatedConn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

func (c *gatedConn) SetReadDeadline(t time.Time) error {
	return c.setBoth(&c.readBy, t, c.Conn.SetReadDeadline)
}

func (c *gatedConn) SetWriteDeadline(t time.Time) error {
	return c.setBoth(&c.writeBy, t, c.Conn.SetWriteDeadline)
}

// setBoth sets a deadline on both this wrapper and c.Conn. It stores t in d for the wrapper, and calls set(t) for
// c.Conn.
func (c *gatedConn) setBoth(d *deadline, t time.Time, set func(time.Time) error) error {
	c.Lock()
	defer c.Unlock()
	if c.closed {
		return opError(c, "set", net.ErrClosed)
	}
	d.at = t
	c.changed.Broadcast()
	return set(t)
}
