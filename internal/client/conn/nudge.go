package conn

import "time"

// Valkey 9.0 and 9.1.0 can strand requests (valkey-io/valkey#4531). They go on reading from a connection while they hold one of its
// commands: in a pause of writes, as in each planned failover, for a blocking command, or for a module. When they resume the
// connection, they stop at a request that they had parsed in part. They go on only when further bytes arrive, and all callers may
// be waiting by then. So the connection sends a PING, the nudge. An empty line would do too, but proxies reject it.
//
// The node has always answered the command that it held. So a request can only be stranded if a reply has come since the last write.

// nudgeAt returns when the node gets a nudge unless something arrives, or the zero time. c.mu must be locked.
func (c *Conn) nudgeAt() time.Time {
	mayBeStranded := c.replies > c.repliesAtWrite && (c.flushed == c.appended || c.holdsOnlyMarkers()) && !c.inReply
	if !c.sendsOwn || !mayBeStranded || c.pending.empty() {
		return time.Time{}
	}
	return c.overdueAt(c.pending.front().admitted(), c.lastReplyAt)
}

// nudgeIfDue sends the nudge, whose reply nobody waits for. c.mu must be locked.
func (c *Conn) nudgeIfDue(now time.Time) {
	if at := c.nudgeAt(); at.IsZero() || now.Before(at) {
		return
	}
	c.repliesAtWrite = c.replies
	if !c.awaitsReplyLocked() { // or nudges could follow each other for ever
		return
	}
	if c.holdsOnlyMarkers() {
		c.lockstep.end = 0 // the replies for which they wait may never come
	}
	if c.checksReplies() {
		c.mark() // if a reply is lost instead, a plain PONG would take its place
	}
	if c.flushed == c.appended {
		c.sendOwn(&RequestBatch{Request: []byte(Ping)}, now)
	}
}

// sendOwn sends a batch that has no caller. c.mu must be locked.
func (c *Conn) sendOwn(x *RequestBatch, now time.Time) {
	x.abandoned, x.ended, x.clock.Began = true, true, now
	c.admit(x)
	c.wakeReadLoop()
	c.wakeWriteLoop()
}
