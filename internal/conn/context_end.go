package conn

import (
	"context"
	"reflect"
	"time"
)

// These constants decide when the connection starts to watch the reader's context. Watching means that
// context.AfterFunc interrupts the read when the context ends.
//
// context.AfterFunc costs more than a short read, so a read normally starts without it. A timer fires every
// ContextCheckInterval. If it finds the same reader twice in a row, it starts to watch that reader's context. So a
// reader may notice the end of its context up to two intervals late.
const (
	ContextCheckInterval = 5 * time.Millisecond
	slowReadTime         = time.Millisecond
)

// startReading makes sure that the coming read is interrupted when ctx ends. Normally it only starts a timer, which
// begins to watch ctx if the read takes long. In two cases, it watches ctx from the start:
//   - The read will probably be slow, because `lasts` is true or the previous read was slow.
//   - No other caller is waiting. The CPU is then probably idle, and on an idle CPU each Go timer needs a hardware
//     timer. That costs more than watching ctx.
//
// c.mu must be locked.
func (c *Conn) startReading(ctx context.Context, lasts bool, now time.Time) {
	if ctx.Done() == nil {
		return
	}
	c.readerCtx = ctx
	if lasts || c.slowRead || !c.ticking && !c.pending.several() {
		c.watchReaderContext()
		return
	}
	if d, ok := ctx.Deadline(); ok && d.Sub(now) < 2*ContextCheckInterval {
		c.readerDeadline = d
	}
	c.startTicker()
}

// stopReading is called when a caller stops reading. c.mu must be locked.
func (c *Conn) stopReading() {
	c.readerCtx, c.readerDeadline = nil, time.Time{}
	if !c.ctxWatch.kept || c.closeErr != nil {
		c.stopContextWatch()
	}
}

// A contextWatch interrupts a read when the reader's context ends. It may stay active between reads, because several
// reads often use the same context.
type contextWatch struct {
	done <-chan struct{} // Done channel of the last watched context
	stop func() bool     // stops the watch; nil if no context is watched
	kept bool
}

// cancelled and timed are the types of the contexts that context.WithCancel and context.WithTimeout return. Only for
// these types may a contextWatch stay active after the read has ended.
//
// The reason is that stopping the watch calls methods of the context, possibly after the caller has returned. This is
// safe for these two types. But the application may already have reused a context of its own type for another call.
var cancelled, timed = func() (cancelled, timed reflect.Type) {
	a, cancel := context.WithCancel(context.Background())
	defer cancel()
	b, cancel := context.WithTimeout(a, time.Hour)
	defer cancel()
	return reflect.TypeOf(a), reflect.TypeOf(b)
}()

// watchReaderContext arranges for the read to be interrupted when the context of the current reader ends. A later
// reader with a different context is not interrupted. c.mu must be locked.
func (c *Conn) watchReaderContext() {
	done := c.readerCtx.Done()
	if c.watchesReaderContext() {
		return
	}
	c.stopContextWatch()
	kind := reflect.TypeOf(c.readerCtx)
	c.ctxWatch.kept = c.ctxWatch.done == done && (kind == cancelled || kind == timed)
	c.ctxWatch.done = done
	c.ctxWatch.stop = context.AfterFunc(c.readerCtx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.readerCtx != nil && c.readerCtx.Done() == done {
			c.interruptRead()
		}
	})
}

// watchesReaderContext reports whether the context of the current reader is
// watched. c.mu must be locked.
func (c *Conn) watchesReaderContext() bool {
	return c.ctxWatch.stop != nil && c.ctxWatch.done == c.readerCtx.Done()
}

// stopContextWatch ends the watch of a context, if there is one. c.mu must be
// locked.
func (c *Conn) stopContextWatch() {
	if c.ctxWatch.stop != nil {
		c.ctxWatch.stop()
		c.ctxWatch.stop = nil
	}
}

// startTicker starts the timer that calls the method `tick`, unless the timer
// is already running. c.mu must be locked.
func (c *Conn) startTicker() {
	if !c.ticking {
		c.ticking = true
		c.ticker.Reset(ContextCheckInterval)
	}
}

// tick makes callers that have waited for a whole ContextCheckInterval start to watch ctx.Done. Until then a caller
// ignores ctx.Done, which keeps short waits cheap. A timer calls tick once per interval while callers are waiting.
func (c *Conn) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ticking = false
	if c.closeErr != nil {
		return
	}
	sleepers, reader := c.wakeDozing(), c.checkReader()
	if sleepers || reader {
		c.startTicker()
	}
}

// wakeDozing wakes the callers that submitted their exchanges before the previous tick. They have ignored ctx.Done so
// far, and will watch it when they go back to sleep.
//
// It returns true if newer callers may be asleep too, so that another tick is needed. c.mu must be locked.
func (c *Conn) wakeDozing() (others bool) {
	from, to := c.dozingEnd, c.lastTickEnd
	c.dozingEnd, c.lastTickEnd = to, c.appended
	c.pending.eachBetween(from, to, c.wake)
	return c.waiters > 0 && to < c.appended
}

// checkReader starts to watch the reader's context if the same caller was already reading at the previous tick. It
// returns true if the reader is new, so that the next tick must check again. c.mu must be locked.
func (c *Conn) checkReader() (again bool) {
	switch {
	case c.readerCtx == nil || c.watchesReaderContext():
		return false
	case c.readerCtx.Err() != nil:
		c.interruptRead()
		return false
	case c.tickTurn != c.readerTurns:
		c.tickTurn = c.readerTurns
		return true
	default:
		c.watchReaderContext()
		return false
	}
}
