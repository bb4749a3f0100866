package conn

// A batch with RequestBatch.Barriers is written in parts, each when the part before it has all its replies.

// afterBarrier returns how many bytes of x follow its next barrier.
func (x *RequestBatch) afterBarrier() int {
	if len(x.Barriers) == 0 {
		return 0
	}
	return x.Size() - x.Ends[x.Barriers[0]-1]
}

// canWrite reports whether the queue has something for the writer now. c.mu must be locked.
func (c *Conn) canWrite() bool {
	if len(c.queued) == 0 {
		return false
	}
	s := c.queued[0]
	return s.taken > 0 || s.size > s.afterBarrier
}

// passBarrierIfDue is called after each reply to x but the last. c.mu must be locked.
func (c *Conn) passBarrierIfDue(x *RequestBatch) {
	if len(x.Barriers) == 0 || x.received < x.Barriers[0] {
		return
	}
	if c.closesAtBarrier {
		c.abortLocked(ErrClosed)
		return
	}
	x.Barriers = x.Barriers[1:]
	c.queued[0].afterBarrier = x.afterBarrier()
	c.wakeWriteLoop()
}

// BarriersLeft is len(x.Barriers) for a batch that the connection still owns.
func (c *Conn) BarriersLeft(x *RequestBatch) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(x.Barriers)
}

// CloseAtBarrier closes the connection at the next barrier of x, if there is one. Each request is then either answered or unsent.
func (c *Conn) CloseAtBarrier(x *RequestBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closesAtBarrier = len(x.Barriers) > 0
}
