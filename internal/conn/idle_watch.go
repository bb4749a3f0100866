package conn

import (
	"slices"
	"time"
)

// idleAfter is how long a connection must be without a reader before watchIdle starts to read.
const idleAfter = 50 * time.Millisecond

// watchIdle reads from the connection while no caller is waiting for a reply. This lets the client notice when the
// node closes the connection. watchIdle also picks up push messages, and replies whose callers have given up.
//
// When the CPU is busy, a read by watchIdle would delay the next caller. In that case, watchIdle reads only if replies
// are pending, or if Options.Listener is waiting for push messages.
func (c *Conn) watchIdle() {
	timer := time.NewTimer(c.idlePause())
	defer timer.Stop()
	turns := int64(0)
	for {
		select {
		case <-timer.C:
		case <-c.unparkIdle:
			timer.Reset(c.idlePause())
			continue
		case <-c.closed:
			return
		}
		took, parked := c.becomeIdleReader(&turns)
		if took {
			c.readIdle()
		}
		if !parked {
			timer.Reset(c.idlePause())
		}
	}
}

// becomeIdleReader tries to let the goroutine watchIdle read from the connection. The results are:
//   - took: watchIdle is now the reader. This happens only if nobody has read since the previous call of this method.
//   - parked: one caller has been reading all the time since the previous call. watchIdle must sleep until no caller
//     is reading.
//
// During shorter reads, watchIdle keeps using its timer, because waking it would cost more.
func (c *Conn) becomeIdleReader(turns *int64) (took, parked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	unchanged := c.readerTurns == *turns
	*turns = c.readerTurns
	if c.reading {
		c.idleParked = unchanged
		return false, c.idleParked
	}
	if !unchanged || c.closeErr != nil {
		if len(c.freeBuffers) > 0 {
			// Drop the spare write buffer that has been unused the longest. Over many calls, this frees the buffers
			// that are not needed after the load has fallen.
			c.freeBuffers = slices.Delete(c.freeBuffers, 0, 1)
		}
		return false, false
	}
	c.stopContextWatch()
	c.freeBuffers = nil
	if c.pending.empty() && c.opts.Listener == nil && c.opts.BusyCPU.busyAt(time.Now()) {
		// The CPU is busy, so the watchIdle goroutine must not start to read from the connection. If it did, the next
		// caller would get its reply only through that goroutine, which may have to wait a whole time slice before it
		// runs.
		return false, false
	}
	c.reading, c.idleReading = true, true
	c.readerTurns++
	*turns = c.readerTurns
	return true, false
}

// readIdle reads from the connection in a loop while no caller is reading. It runs in the goroutine of watchIdle or of
// readUnattended. It returns when callers use the connection again, so that they can read their replies themselves.
// See stopIdleReading for the exact condition.
func (c *Conn) readIdle() {
	for {
		before := c.prepareIdleRead()
		c.readOnce()
		if c.stopIdleReading(before) {
			return
		}
	}
}

// prepareIdleRead sets the deadline for the next read of readIdle. It returns the number of exchanges submitted so
// far, or -1 if an exchange is pending. stopIdleReading uses this number to detect whether callers have used the
// connection during the read.
func (c *Conn) prepareIdleRead() (before int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := c.pending.empty()
	c.timeoutArmed = !idle
	c.setReadDeadline()
	if !idle {
		return -1
	}
	return c.activity.exchanges
}

// stopIdleReading checks whether callers are using the connection again. If so, it ends the background read loop
// (readIdle) and returns true. A caller gets its reply sooner if it reads the reply itself, because no other goroutine
// has to wake it.
//
// The connection counts as used in either of these cases:
//
//   - A caller is waiting for a reply.
//   - Exchanges were pending during the last read, and all of them are answered now.
//
// `before` is the result of prepareIdleRead.
func (c *Conn) stopIdleReading(before int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr == nil && c.waiters == 0 && (c.activity.exchanges == before || !c.pending.empty()) {
		return false
	}
	c.idleReading = false
	c.passReaderRole()
	return true
}

// armTimeout applies the read timeout to the read that readIdle is currently blocked in. That read began without a
// timeout, because no reply was expected. Now a caller is waiting for a reply, so the timeout is needed.
//
// Only the first call during a read has an effect. Otherwise each new exchange would postpone the timeout. c.mu must
// be locked.
func (c *Conn) armTimeout() {
	if c.idleReading && !c.timeoutArmed {
		c.timeoutArmed = true
		c.setReadDeadline()
	}
}
