package conn

import (
	"io"
	"runtime"
	"time"
)

// checkAfter is the idle time after which Submit checks whether the node has closed the connection. Without the check,
// Submit could write a request to a closed connection. The caller would get no reply, and could not know whether the
// node had executed the request.
const checkAfter = 100 * time.Microsecond

// mayBeClosed reports whether the connection has been idle for so long that the node may have closed it. If so, Submit
// must call checkClosedByNode. c.mu must be locked, and no exchange may be pending.
func (c *Conn) mayBeClosed(now time.Time) bool {
	return c.peeker != nil && c.closeErr == nil && now.Sub(c.lastRead) > checkAfter && c.opts.Listener == nil
}

// checkClosedByNode closes our end of the connection if the node has closed its end. It first reads all data that is
// waiting in the socket, because a socket reports EOF only after that data. The caller must hold c.mu, which is
// released during a read.
func (c *Conn) checkClosedByNode() {
	var spent time.Duration
	for last := time.Now(); c.closeErr == nil; {
		switch c.peeker.state() {
		case nothingToRead:
			return
		case closedByNode:
			c.abortLocked(io.EOF)
			return
		}
		now := time.Now()
		spent, last = spent+min(now.Sub(last), maxCheckStep), now
		if spent > maxCheckTime {
			c.retireLocked() // unrequested data keeps arriving, so the check cannot finish; send no more requests on this connection
			return
		}
		if !c.reading {
			c.readBriefly()
			c.passReaderRole()
			continue
		}
		c.mu.Unlock()
		letReaderRun(spent)
		c.mu.Lock()
		if !c.pending.empty() {
			return // another caller has checked the connection and now uses it
		}
	}
}

// maxCheckTime limits how long checkClosedByNode and readAvailable keep reading when data keeps arriving.
const maxCheckTime = 10 * time.Millisecond

// maxCheckStep limits how much of one iteration's duration checkClosedByNode counts towards maxCheckTime. If an
// iteration takes longer, this process has stalled. Such a delay says nothing about the connection.
const maxCheckStep = maxCheckTime / 4

// letReaderRun pauses the caller, so that the reading goroutine (watchIdle or another caller) can consume the unread
// bytes. The parameter `waited` says how long the caller has already paused for this purpose.
//
// runtime.Gosched is fast, but not always enough. The reader may be waiting in Go's network poller, and a processor
// does not poll while it has a goroutine to run. So after a moment, the caller sleeps instead.
func letReaderRun(waited time.Duration) {
	const moment = 100 * time.Microsecond
	if waited < moment {
		runtime.Gosched()
	} else {
		time.Sleep(moment)
	}
}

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

// readAvailable reads the bytes that have already arrived, without waiting for more. It does nothing if another
// goroutine is reading.
//
// Wait calls it when the caller's context has ended. The replies to x may already be in the socket, and then the call
// succeeds instead of returning the context's error. For connections that cannot peek, see readUnattended.
//
// c.mu must be locked. It is unlocked during a read.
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
