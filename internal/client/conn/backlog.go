package conn

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/client/window"
)

// A backlog holds the Shared transfers for which the window has no room: see package window. It is a linked list, because
// transfers leave it at both ends and in the middle, and their memory must be free as soon as their callers give up.
type backlog struct {
	oldest, newest *Transfer
	len            int
	bytes          int64
}

func (b *backlog) push(x *Transfer) {
	x.held, x.older = true, b.newest
	if b.newest != nil {
		b.newest.newer = x
	} else {
		b.oldest = x
	}
	b.newest, b.len, b.bytes = x, b.len+1, b.bytes+int64(x.Size())
}

func (b *backlog) remove(x *Transfer, now time.Time) {
	if x.older != nil {
		x.older.newer = x.newer
	} else {
		b.oldest = x.newer
	}
	if x.newer != nil {
		x.newer.older = x.older
	} else {
		b.newest = x.older
	}
	x.older, x.newer = nil, nil
	x.clock.Held = max(0, now.Sub(x.clock.Began))
	b.len, b.bytes = b.len-1, b.bytes-int64(x.Size())
}

// Backlog returns the number of transfers that wait unwritten, because the node is busy.
func (c *Conn) Backlog() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.backlog.len
}

// Held reports whether x has ended in the backlog, so that nothing of it was sent. Call it only after Wait has returned.
func (x *Transfer) Held() bool { return x.held }

// hasWindow reports whether the connection ever holds transfers back.
func (c *Conn) hasWindow() bool { return c.opts.MaxInFlight > 0 }

// admitOrHold passes a new transfer to the writer, or to the backlog. c.mu must be locked.
func (c *Conn) admitOrHold(x *Transfer) {
	if !x.Shared || !c.hasWindow() {
		c.admit(x)
		return
	}
	now := x.clock.Began
	c.window.NoteCall(now, x.Deadline, c.pending.len())
	if c.backlog.len == 0 && c.hasRoom(now) {
		c.admit(x)
		return
	}
	c.backlog.push(x)
	c.release(now)
}

// hasRoom reports whether the window allows one more transfer. c.mu must be locked.
func (c *Conn) hasRoom(now time.Time) bool {
	if c.pending.len() < c.window.Size() {
		return true
	}
	oldest := &c.pending.front().clock
	return c.pending.len() < c.window.Limit(now, now.Sub(oldest.Began)-oldest.Held)
}

// release passes as many transfers from the backlog to the writer as the window allows. c.mu must be locked.
func (c *Conn) release(now time.Time) {
	for c.backlog.len > 0 && c.Usable() && c.hasRoom(now) {
		x := c.nextHeld(now)
		if x == nil {
			return
		}
		c.backlog.remove(x, now)
		x.held = false
		c.admit(x)
		if !c.writing {
			c.writing = true
			c.wakeWriter <- struct{}{}
		}
	}
}

// nextHeld returns the transfer of the backlog whose turn it is. That is the oldest, unless its reply would hardly come in
// time. The node then cannot serve all callers, and the newest has the best chance. The result is nil if the room is better
// kept for the next caller. c.mu must be locked.
func (c *Conn) nextHeld(now time.Time) *Transfer {
	hasTime := func(x *Transfer, d time.Duration) bool { return x.Deadline.IsZero() || x.Deadline.Sub(now) > d }
	switch b, round := &c.backlog, c.window.ExpectedRound(); {
	case hasTime(b.oldest, 2*round) && !c.window.CancelsSoon(now.Sub(b.oldest.clock.Began)):
		return b.oldest
	case hasTime(b.newest, round+round/4), c.pending.len() < window.Usual:
		return b.newest
	default:
		return nil
	}
}

// dismiss ends the transfers of the backlog that `leaves` selects. c.mu must be locked.
func (c *Conn) dismiss(cause error, leaves func(*Transfer) bool) {
	for x := c.backlog.oldest; x != nil; {
		newer := x.newer
		if leaves(x) {
			c.endHeld(x, cause)
		}
		x = newer
	}
}

func everyTransfer(*Transfer) bool { return true }

// endHeld ends a transfer of the backlog. c.mu must be locked.
func (c *Conn) endHeld(x *Transfer, cause error) {
	c.stopClockEarly(x, cause)
	c.backlog.remove(x, x.clock.Ended)
	x.unsent = true
	x.fail(cause)
}

// A timedRound is the one write that the connection is timing for its window.
type timedRound struct {
	window.Round // Depth is 0 between two rounds
	began        time.Time
	end          int64 // offset after the write
	bytesBefore  int64 // of all replies
}

// beginRound is called before each write. c.mu must be locked.
func (c *Conn) beginRound() {
	r, depth := &c.round, c.pending.len()
	if r.Depth == 0 && depth > 0 && c.hasWindow() {
		r.Depth, r.began, r.end, r.bytesBefore = depth, time.Now(), c.appended, c.pending.meter.flow.Bytes
	}
	r.Peak = max(r.Peak, depth)
	if at := c.lookAt(); !at.IsZero() && (c.readDeadline.IsZero() || at.Before(c.readDeadline)) {
		c.renewReadDeadline(at)
	}
}

// lookAt returns when the reader must look whether the node is slow, or the zero time. A round that leaves most of the window
// unused is not worth a timer. c.mu must be locked.
func (c *Conn) lookAt() time.Time {
	r := &c.round
	if r.Depth == 0 || r.NodeWasSlow || r.Peak < min(c.window.Size(), window.Usual)/2 {
		return time.Time{}
	}
	return r.began.Add(c.window.Target() / 2)
}

// followRound is called after each read, which has completed the given number of transfers. c.mu must be locked.
func (c *Conn) followRound(now time.Time, answered int) {
	r := &c.round
	r.Answered += answered
	if r.Depth == 0 {
		return
	}
	if front := c.pending.front(); front == nil || front.start >= r.end {
		r.Ended, r.Took, r.Bytes = now, now.Sub(r.began), c.pending.meter.flow.Bytes-r.bytesBefore
		c.window.NoteRound(r.Round)
		*r = timedRound{}
	} else if at := c.lookAt(); !at.IsZero() && !now.Before(at) {
		r.NodeWasSlow = !c.hasUnread()
	}
}
