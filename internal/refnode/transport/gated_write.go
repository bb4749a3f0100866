package transport

import (
	"errors"
	"os"
	"time"
)

// chunk is the number of bytes that flush sends at once. If the gate shuts, flush stops after the current
// chunk.
const chunk = 32 << 10

func (c *gatedConn) Write(p []byte) (int, error) {
	c.directWrites.Add(1)
	if c.holding.Load() || c.link.Out.IsShut() {
		c.directWriteDone()
		return c.queueWrite(p)
	}
	n, err := c.Conn.Write(p)
	c.directWriteDone()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = c.timedOut("write", err)
	}
	return n, err
}

// directWriteDone is called after each Write that wrote directly to c.Conn. The backlog cannot be sent while such a
// Write is running. So the last running Write starts sending the backlog when it finishes.
func (c *gatedConn) directWriteDone() {
	if c.directWrites.Add(-1) == 0 && c.holding.Load() {
		c.Lock()
		defer c.Unlock()
		c.startFlush()
	}
}

// queueWrite adds p to the backlog. It waits if the backlog is full.
func (c *gatedConn) queueWrite(p []byte) (n int, err error) {
	c.Lock()
	defer c.Unlock()
	for c.writing {
		if err := c.waitError(&c.writeBy); err != nil {
			return 0, opError(c, "write", err)
		}
		c.sleep(&c.writeBy)
	}
	c.writing = true
	defer c.queuedWriteDone()
	for {
		if err := c.waitError(&c.writeBy); err != nil {
			return n, opError(c, "write", err)
		}
		n += c.backlog.put(p[n:])
		c.holding.Store(true)
		c.startFlush()
		if n == len(p) {
			return n, nil
		}
		c.sleep(&c.writeBy)
	}
}

// queuedWriteDone is called at the end of queueWrite. It lets the next Write continue.
func (c *gatedConn) queuedWriteDone() {
	c.writing = false
	c.startFlush()
	c.changed.Broadcast()
}

// startFlush starts sending the backlog, that is, the data that was written while the gate was shut. It does nothing
// if the backlog is empty or the gate is still shut.
//
// startFlush also does nothing while a Write is writing directly to c.Conn, because the bytes of that Write must not
// mix with the backlog. During the flush, new Writes see that c.holding is set, and append their data to the backlog.
func (c *gatedConn) startFlush() {
	if c.holding.Load() && c.directWrites.Load() == 0 && !c.flushing && !c.link.Out.IsShut() {
		c.flushing = true
		go c.flush()
	}
}

// flush sends the backlog (the buffered data) while the gate is open. Once the backlog is empty, there are three
// cases:
//   - If a Write is still adding data, flush just returns. That Write will start the next flush.
//   - If Close was called, flush closes c.Conn.
//   - Otherwise, later Writes may use c.Conn directly again.
func (c *gatedConn) flush() {
	buf := make([]byte, chunk)
	c.Lock()
	defer c.Unlock()
	for c.backlog.n > 0 && !c.link.Out.IsShut() {
		n := c.backlog.take(buf)
		c.changed.Broadcast()
		c.Unlock()
		err := c.send(buf[:n])
		c.Lock()
		if err != nil {
			c.backlog = ring{} // Drop the unsent data, as a broken socket would. The next Write will report the error.
		}
	}
	c.flushing = false
	if c.link.Out.IsShut() || c.writing {
		return // gateOpened or the waiting Write will call startFlush again
	}
	if c.closed {
		c.closeConn()
		return
	}
	c.holding.Store(false)
	c.Conn.SetWriteDeadline(c.writeBy.at)
}

// send writes p to Conn. It ignores the write deadline, which applies only to callers of Write.
func (c *gatedConn) send(p []byte) error {
	for {
		n, err := c.Conn.Write(p)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		p = p[n:]
		c.Conn.SetWriteDeadline(time.Time{})
	}
}
