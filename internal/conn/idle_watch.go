package conn

import (
	"slices"
	"time"
)

// idleAfter is how long a connection must be without a reader before watchIdle starts to read.
const idleAfter = 50 * time.Millisecond

// watchIdle reads from the connection while no caller is waiting for a reply. This lets the client notice when the
// node closes the connection. It also picks up push messages, and replies whose callers have given up.
//
// While a caller is in a long read, watchIdle sleeps. On a busy CPU, watchIdle reads only if replies are pending or
// Options.Listener is set.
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

// becomeIdleReader makes watchIdle the reader if no goroutine has begun to read since the previous call. It then
// returns took = true. If a caller is reading right now, it returns parked = true, and watchIdle must sleep until that
// caller has finished.
func (c *Conn) becomeIdleReader(turns *int64) (took, parked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	unchanged := c.readerTurns == *turns
	*turns = c.readerTurns
	if c.reading {
		c.idleParked = true
		return false, true
	}
	if !unchanged || c.closeErr != nil {
		if len(c.freeBuffers) > 0 {
			// Drop one spare write buffer, the least recently used one. This way the buffers shrink gradually when
			// there are fewer callers.
			c.freeBuffers = slices.Delete(c.freeBuffers, 0, 1)
		}
		return false, false
	}
	c.stopContextWatch()
	c.freeBuffers = nil
	if c.pending.empty() && c.opts.Listener == nil && c.opts.BusyCPU.busyAt(time.Now()) {
		// Do not read here. The next caller would have to wait until watchIdle stops, which can take a whole
		// time slice on a busy CPU.
		return false, false
	}
	c.reading, c.idleReading = true, true
	c.readerTurns++
	*turns = c.readerTurns
	return true, false
}

// readIdle is the read loop of watchIdle. It ends when callers use the connection again, because they can read their
// own replies. See stopIdleReading for the exact condition.
func (c *Conn) readIdle() {
	for {
		before := c.prepareIdleRead()
		c.readOnce()
		if c.stopIdleReading(before) {
			return
		}
	}
}

// prepareIdleRead sets the deadline for watchIdle's next read. It returns the number of exchanges submitted so far, or
// -1 if an exchange is pending.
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

// stopIdleReading makes watchIdle stop reading if the connection is in use again. This is the case if a caller is
// waiting, or if new exchanges were submitted and answered. Callers get their replies sooner by reading for themselves,
// because nobody has to wake them.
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

// armTimeout applies the read timeout to the read that watchIdle is blocked in. That read began without a timeout,
// because no reply was expected then.
//
// Only the first call per read has an effect, so new exchanges cannot postpone the timeout. c.mu must be locked.
func (c *Conn) armTimeout() {
	if c.idleReading && !c.timeoutArmed {
		c.timeoutArmed = true
		c.setReadDeadline()
	}
}
