package conn

import (
	"io"
	"runtime"
	"time"
)

// If a connection has been idle for longer than checkAfter, Submit first checks whether the node has closed it. A
// request on a closed connection would get no reply, and the caller could not know whether the request was executed.
const checkAfter = 100 * time.Microsecond

// mayBeClosed reports whether the connection has been idle for so long that the node may have closed it. If so, Submit
// must call checkClosedByNode. c.mu must be locked, and no exchange may be pending.
func (c *Conn) mayBeClosed(now time.Time) bool {
	return c.peeker != nil && c.closeErr == nil && now.Sub(c.lastRead) > checkAfter && c.opts.Listener == nil
}

// checkClosedByNode closes our end of the connection if the node has closed its end. A socket reports EOF only after
// all earlier bytes were read, so any unread bytes are read first. The caller must hold c.mu, which is released during
// a read.
func (c *Conn) checkClosedByNode() {
	for start := time.Now(); c.closeErr == nil; {
		switch c.peeker.state() {
		case nothingToRead:
			return
		case closedByNode:
			c.abortLocked(io.EOF)
			return
		}
		if time.Since(start) > maxCheckTime {
			c.retireLocked() // the node keeps sending unrequested data, so a request might not be answered
			return
		}
		if !c.reading {
			c.readBriefly()
			c.passReaderRole()
			continue
		}
		c.mu.Unlock()
		runtime.Gosched() // let the goroutine that is reading (watchIdle or another caller) consume the bytes
		c.mu.Lock()
		if !c.pending.empty() {
			return // another caller has checked the connection and now uses it
		}
	}
}

// maxCheckTime limits how long checkClosedByNode and readAvailable keep reading if more and more data arrives.
const maxCheckTime = 10 * time.Millisecond

// readBriefly makes this goroutine the connection's reader for a single read. The caller must hold c.mu, which is
// released during the read.
func (c *Conn) readBriefly() {
	c.reading = true
	c.readerTurns++
	c.endReadsBy(time.Now().Add(minReadTime))
	c.mu.Unlock()
	c.readOnce()
	c.mu.Lock()
}

// readAvailable reads the bytes that have already arrived. It does nothing if another goroutine is reading.
//
// It is called after the context of x's caller has ended. If the replies to x are already in the socket, the call can
// still succeed. c.mu must be locked. It is unlocked during a read.
func (c *Conn) readAvailable(x *Exchange) {
	if c.reading || c.peeker == nil {
		return
	}
	// With TLS, replies may be waiting in the buffer of the TLS layer, where a peek at the socket
	// cannot see them.
	mayBeBuffered := c.peeker.tls
	for start := time.Now(); !x.complete() && c.closeErr == nil && time.Since(start) < maxCheckTime; {
		if c.peeker.state() != bytesToRead && !mayBeBuffered {
			break
		}
		before := c.lastRead
		c.readBriefly()
		mayBeBuffered = c.peeker.tls && c.lastRead.After(before)
	}
	if c.reading {
		c.passReaderRole()
	}
}
