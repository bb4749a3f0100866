package conn

import (
	"net"
	"time"
)

// minRecordOverhead is the least number of bytes that TLS adds to a write: a header of 5, and an authentication tag of 16.
const minRecordOverhead = 21

// SendAwayReadsIfCutOff makes Wait return ErrStalled for the pending batches that have OnlyReads, if their replies are late,
// and no pending request has reached the peer.
func (c *Conn) SendAwayReadsIfCutOff() {
	c.mu.Lock()
	defer c.mu.Unlock()
	front := c.pending.front()
	if front != nil && time.Now().After(c.overdueAt(c.awaitedSince(front, time.Time{}), c.lastReply)) {
		c.sendAwayReadsIfCutOff()
	}
}

func (c *Conn) sendAwayReadsIfCutOff() {
	if c.isCutOff() {
		c.sendAway(func(x *RequestBatch) bool { return x.OnlyReads })
	}
}

// isCutOff reports whether the peer's kernel has acknowledged no byte of the pending requests. Ask only when their replies are
// late. A kernel acknowledges bytes even while its server is busy, so a gateway has then forgotten the connection, the host has
// gone, or a packet was lost.
//
// An idle time would be no such proof: the first request after it may just be slow, and must not run twice.
//
// The result is always false if the system is not Linux, or if the connection has no TCP socket that the client can see.
// It is also false while a write waits for room in the socket, because the kernel then lacks some of the bytes.
// The caller must hold c.mu.
func (c *Conn) isCutOff() bool {
	front := c.pending.front()
	if front == nil || c.peeker == nil {
		return false
	}
	if _, isTCP := c.nc.LocalAddr().(*net.TCPAddr); !isTCP { // a Unix socket counts the memory for what the server has not read
		return false
	}
	// Later requests may have left just now. So it proves nothing that some bytes are unacknowledged.
	sent := c.written - front.start
	if c.UsesTLS() {
		sent += minRecordOverhead * (c.writes - front.writes)
	}
	return sent > 0 && int64(c.peeker.unacknowledged()) >= sent
}
