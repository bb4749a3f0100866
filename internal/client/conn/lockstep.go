package conn

import (
	"cmp"
	"time"
)

// Over TLS, Redis can close a connection if it runs a request while earlier replies wait for the socket. But it runs all requests of one
// TLS record before it writes a reply. So a connection in lockstep writes one record, and nothing more until that has its replies. The
// record can hold a part of a long pipeline, or the requests of several callers.
//
// Callers that share a record reserve room in it first, and the writer waits for them. So none of them waits for the round trip of another.

const (
	// MaxRecord is the size of a full TLS record, and of a server's read (PROTO_IOBUF_LEN).
	MaxRecord = 16 << 10

	// Unless its tls.Config switches that off, Go begins with small records. The n-th one holds at least n times firstRecord.
	firstRecord = 1100
)

// lockstep is the state of these rules. Conn.mu guards it.
type lockstep struct {
	end    int64 // offset after the last batch of a caller if that has Lockstep, and otherwise 0
	writes int   // number of writes so far, up to MaxRecord

	room     int          // bytes of the next record that can still be reserved
	reserved int          // callers that have room in it, and have yet to submit
	credit   *YieldCredit // pays for one yield before it is written; nil if no other callers are expected
}

// OpenRecord lets callers reserve room in the next record, and reports whether it has. If `credit` is not nil, the writer may
// yield to let them come.
//
// It refuses if the connection has been idle for so long that the callers would first send a PING: see ErrIdle.
func (c *Conn) OpenRecord(now time.Time, credit *YieldCredit) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mayBeForgotten(now) {
		return false
	}
	c.lockstep.room, c.lockstep.credit = c.recordSize()-int(c.appended-c.written), credit
	return true
}

// Reserve takes room in the open record for a batch of the given size, and reports whether there was enough. The caller must then submit
// a batch with Reserved, or call CancelReservation. It must not wait for anything before that.
func (c *Conn) Reserve(size int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, needed := &c.lockstep, maxMarker+size // see markBetween
	if needed > l.room || !c.Accepts() {
		return false
	}
	l.room -= needed
	l.reserved++
	return true
}

// CancelReservation tells the writer that a caller of Reserve will submit nothing.
func (c *Conn) CancelReservation() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lockstep.reserved--
	c.resumeWriting()
}

// recordSize returns how many bytes are certain to fit into the next record. c.mu must be locked.
func (c *Conn) recordSize() int { return min(MaxRecord, firstRecord*(c.lockstep.writes+1)) }

// segmentLimit returns the size up to which several batches share one write. c.mu must be locked.
func (c *Conn) segmentLimit() int {
	if c.lockstep.end > 0 {
		return c.recordSize()
	}
	return maxCopied
}

// noteWrite closes the open record. It is called before each write of n bytes.
func (l *lockstep) noteWrite(n int) {
	l.room, l.credit, l.writes = 0, nil, min(l.writes+min(n, 1), MaxRecord)
}

// yieldCredit returns the credit that pays for the next yield. c.mu must be locked.
func (c *Conn) yieldCredit() *YieldCredit { return cmp.Or(c.lockstep.credit, c.opts.YieldCredit) }

// mayWrite reports whether the writer has something to write now. c.mu must be locked.
func (c *Conn) mayWrite() bool {
	if len(c.queued) == 0 {
		return false
	}
	return c.queued[0].taken > 0 || (c.lockstep.reserved == 0 && !c.awaitsRecord())
}

// awaitsRecord reports whether a record was written in lockstep and lacks replies. Even a marker waits then, because a few bytes
// more can be too many. But nothing waits for a marker, whose reply cannot fill a socket. c.mu must be locked.
func (c *Conn) awaitsRecord() bool {
	if c.lockstep.end == 0 {
		return false
	}
	for x := range c.pending.each {
		if x.marker == nil {
			return c.requestEnd(x) <= c.flushed
		}
	}
	return false
}

// holdsOnlyMarkers reports whether the connection is in lockstep, and has written the requests of all callers. c.mu must be locked.
func (c *Conn) holdsOnlyMarkers() bool { return 0 < c.lockstep.end && c.lockstep.end <= c.flushed }

// resumeWriting wakes the writer if it has waited for replies or for callers, and need not any longer. c.mu must be locked.
func (c *Conn) resumeWriting() {
	if c.mayWrite() {
		c.wakeWriteLoop()
	}
}
