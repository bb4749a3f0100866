package conn

import (
	"os"
	"time"
)

// past is an expired deadline. Setting it interrupts a read immediately.
var past = time.Unix(1, 0)

// A deadline records the read deadline that is set on the network connection.
//
// Setting a deadline costs more than a short read. So the reader does not replace a deadline that is only too early.
// If that deadline interrupts a read, the reader simply sets a new deadline and reads again.
type deadline struct {
	at      time.Time // zero: no deadline
	expired bool      // the deadline has passed, so a new deadline must be set before the next read
	turn    int64     // value of Conn.readerTurns when the deadline was set; identifies the reader that set it
}

// setReadDeadline sets the deadline for the next read. The read ends as soon as one of these happens:
//   - The read timeout expires.
//   - The next reply has taken so long that it counts as late (see LateAfter).
//   - The context of the reading caller expires.
//
// c.mu must be locked.
func (c *Conn) setReadDeadline() {
	limit := c.readLimit()
	if !c.readerDeadline.IsZero() && (limit.IsZero() || c.readerDeadline.Before(limit)) {
		limit = c.readerDeadline
	}
	c.endReadsBy(limit)
}

// endReadsBy sets the connection's read deadline to t. A zero t means no deadline.
//
// It does nothing if the current deadline is at least as strict as t and has not expired. The caller must hold c.mu.
func (c *Conn) endReadsBy(t time.Time) {
	d := &c.readDeadline
	if !d.expired && (t.IsZero() || !d.at.IsZero() && !d.at.After(t)) {
		return
	}
	*d = deadline{at: t, turn: c.readerTurns}
	_ = c.nc.SetReadDeadline(t)
}

// interruptRead ends the current read. If there is none, it ends the next read.
// c.mu must be locked.
func (c *Conn) interruptRead() {
	c.readDeadline = deadline{at: past, expired: true, turn: -1}
	_ = c.nc.SetReadDeadline(past)
}

// noteExpiredRead records that a read has reached its deadline. It returns true if the goroutine that is now reading
// set that deadline. c.mu must be locked.
//
// A false result means that an earlier reader or interruptRead set the deadline. Such a deadline may have ended the
// read too early, so it does not prove that the node is silent.
func (c *Conn) noteExpiredRead() (conclusive bool) {
	c.readDeadline.expired = true
	return c.readDeadline.turn == c.readerTurns
}

// ErrSilent means that the node has sent nothing within the read timeout. Its Timeout method
// returns true.
var ErrSilent error = silent{}

type silent struct{}

func (silent) Error() string { return "no reply within the read timeout" }

func (silent) Timeout() bool { return true }

func (silent) Temporary() bool { return true }

// Is makes errors.Is(err, os.ErrDeadlineExceeded) true, as for the timeouts of package net.
func (silent) Is(target error) bool { return target == os.ErrDeadlineExceeded }

// timeoutAt returns the time at which the read timeout ends if nothing arrives.
// The zero time means never. c.mu must be locked.
func (c *Conn) timeoutAt() time.Time {
	front := c.pending.front()
	if c.opts.ReadTimeout <= 0 || front == nil || front.Block < 0 {
		return time.Time{}
	}
	timeout := c.opts.ReadTimeout
	if front.Block > 0 {
		timeout = min(front.Block, maxTimeout) + max(timeout, minAfterBlock)
	}
	return c.awaitedSince(front, c.lastRead).Add(timeout)
}

// minAfterBlock is the minimum extra time that the client allows a command such as BLPOP, beyond the command's own
// timeout. The extra time is needed because an idle server checks these timeouts only periodically. With the default
// setting of "hz", it can reply 100 ms late.
const minAfterBlock = time.Second

// maxRechecks is the maximum number of additional reads after the read timeout has passed.
const maxRechecks = 3

// isSilent is called after a read timeout, and reports whether the node has really sent nothing. In a busy process,
// Read can time out although a reply has arrived, because the reader was scheduled too late. c.mu must be locked.
func (c *Conn) isSilent(now time.Time) bool {
	if c.peeker != nil && c.peeker.state() == bytesToRead {
		return false
	}
	// No data was found on the socket, but a reply may still have arrived: TLS may have buffered it, or the connection
	// may have no socket to check. So let the reader try again, up to maxRechecks times.
	c.rechecks++
	return c.rechecks > maxRechecks || !now.After(c.readDeadline.at)
}

// timedOut reports whether the read timeout has passed. c.mu must be locked.
func (c *Conn) timedOut() bool {
	at := c.timeoutAt()
	return !at.IsZero() && !time.Now().Before(at)
}

// minReadTime is the minimum time that a read waits for data before it times out.
const minReadTime = 500 * time.Microsecond

// readLimit returns the time at which a read must end if nothing arrives. This is when the read timeout ends or
// when the next reply becomes late, whichever is first. The caller must hold c.mu.
//
// Every read gets at least minReadTime, so that it can pick up a reply that arrived while nobody was reading.
func (c *Conn) readLimit() time.Time {
	limit := c.timeoutAt()
	if late := c.lateAt(); !late.IsZero() {
		if limit.IsZero() || late.Before(limit) {
			limit = late
		}
	}
	if limit.IsZero() {
		return limit
	}
	if soon := time.Now().Add(minReadTime); limit.Before(soon) {
		return soon
	}
	return limit
}
