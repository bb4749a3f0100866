package conn

import "time"

// hugeReply is the maximum number of bytes that the connection reads and discards for callers that have given up. If more are
// still to come, reconnecting is cheaper.
const hugeReply = 1 << 20

// A discard marks where the connection began to read replies that nobody wants. The zero value means that it does not.
type discard struct {
	since          time.Time
	bytes, replies int64 // the connection's counters at that time
}

// leaveAbandoned lets the connection take no new batch, and close as soon as no caller waits. x is the first pending batch. c.mu must be locked.
func (c *Conn) leaveAbandoned(x *RequestBatch) {
	if c.state.Load() < retiring {
		c.sendAwayBehind(x)
		c.retireLocked()
	}
}

// followDiscard leaves the connection if the abandoned reads at its front would make the next reply late. Their replies so far tell
// the size of the others, and the speed of the link. c.mu must be locked.
func (c *Conn) followDiscard(now time.Time) {
	d, front, bytes := &c.discard, c.pending.front(), c.pending.meter.flow.Bytes
	switch {
	case front == nil || !front.isAbandonedRead() || front.start < c.abandonedWriteEnd: // nothing may overtake such a write
		*d = discard{}
		return
	case d.since.IsZero():
		*d = discard{now, bytes, c.replies}
		return
	}
	bytes -= d.bytes
	took, replies := now.Sub(d.since), c.replies-d.replies
	if sign := later(d.since, c.lastReplyAt); c.inReply && now.After(c.overdueAt(sign, sign)) { // an array does not announce its size
		c.leaveAbandoned(front)
		return
	}
	if took < SlowAfter+c.opts.Distance.Get() || replies == 0 { // TCP delivers in bursts, a round trip apart
		return
	}
	unanswered := 0
	for x := range c.pending.each {
		if x.isAbandonedRead() && !x.unsent {
			unanswered += max(1, len(x.Ends)) - x.received
		}
	}
	rest := float64(unanswered) * float64(bytes) / float64(replies)
	if rest > hugeReply && rest/float64(bytes)*float64(took) > float64(LateAfter) {
		c.leaveAbandoned(front)
	}
}

func (x *RequestBatch) isAbandonedRead() bool { return x.abandoned && x.Flags.Has(OnlyReads) }
