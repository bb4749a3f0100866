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
// On a busy CPU, watchIdle would delay the next caller. So it then reads only if it must: if replies are pending, or
// if Options.Listener is waiting for push messages.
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

// becomeIdleReader tries to make watchIdle the reader. It succeeds only if nobody has read since its previous call,
// and then returns took = true.
//
// It returns parked = true if one caller has been reading all the time since the previous call. watchIdle must then
// sleep until no caller is reading. For short reads it keeps using its timer, because waking it costs more.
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
			// Drop the least recently used spare write buffer. Repeated calls thus free the buffers that are no longer
			// needed when the load falls.
			c.freeBuffers = slices.Delete(c.freeBuffers, 0, 1)
		}
		return false, false
	}
	c.stopContextWatch()
	c.freeBuffers = nil
	if c.pending.empty() && c.opts.Listener == nil && c.opts.BusyCPU.busyAt(time.Now()) {
		// The CPU is busy, so watchIdle must not become the reader. The next caller would depend on watchIdle for its
		// reply, and watchIdle may have to wait a whole time slice before it runs.
		return false, false
	}
	c.reading, c.idleReading = true, true
	c.readerTurns++
	*turns = c.readerTurns
	return true, false
}

// readIdle is the read loop of the idle reader, which is watchIdle or the goroutine of readUnattended. It ends when
// callers use the connection again, so that they can read their replies themselves. See stopIdleReading for the exact
// condition.
func (c *Conn) readIdle() {
	for {
		before := c.prepareIdleRead()
		c.readOnce()
		if c.stopIdleReading(before) {
			return
		}
	}
}

// prepareIdleRead sets the deadline for the next idle read. It returns the number of exchanges submitted so far, or
// -1 if an exchange is pending. stopIdleReading uses this number to detect whether callers have used the connection
// during the read.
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

// stopIdleReading ends the turn of the idle reader if callers use the connection again, and reports whether it has
// done so. A caller gets its reply sooner if it reads for itself, because nobody has to wake it.
//
// Either of these signs shows that callers use the connection:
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

// armTimeout adds the read timeout to the running read of readIdle. That read began without a timeout, because no
// reply was expected. Now a caller is waiting for a reply, so the timeout is needed.
//
// Only the first call during a read has an effect. Otherwise each new exchange would postpone the timeout. c.mu must
// be locked.
func (c *Conn) armTimeout() {
	if c.idleReading && !c.timeoutArmed {
		c.timeoutArmed = true
		c.setReadDeadline()
	}
}
