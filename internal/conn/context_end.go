package conn

import (
	"context"
	"reflect"
	"time"
)

// A read must be interrupted when the reader's context ends. But watching a context with context.AfterFunc costs more
// than a short read.
//
// So normally the context is watched only if the read takes long. A timer checks for such a read every
// ContextCheckInterval. As a result, the reader may notice the end of its context up to two intervals late.
//
// In two cases, the context is watched from the start of the read:
//   - Replies are slow.
//   - No other caller is waiting. The timer would then cost more than watching the context, because an idle CPU must
//     set a hardware timer for each Go timer.
const (
	ContextCheckInterval = 5 * time.Millisecond
	slowReadTime         = time.Millisecond
)

// startReading prepares a read, so that it is interrupted when ctx ends. Set `lasts` if the read will probably be slow.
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

// cancelled and timed are the types returned by context.WithCancel and context.WithTimeout. Only contexts of these
// types are safe to use after the caller has returned. A context of another type may have been reused for a different
// call by then.
//
// Stopping a contextWatch calls methods of the context. So for any other type, the watch must be stopped as soon as
// the read ends.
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

// tick runs once per ContextCheckInterval while any caller waits for a reply. A waiting caller ignores ctx.Done at
// first, which keeps short waits cheap. When the caller has waited for a whole interval, tick makes it watch ctx.Done.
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

// wakeDozing wakes the callers that have been asleep since before the previous tick, so that they start watching
// ctx.Done. It reports whether other callers may have fallen asleep since then; the next tick wakes those. c.mu must
// be locked.
func (c *Conn) wakeDozing() (others bool) {
	from, to := c.dozingEnd, c.lastTickEnd
	c.dozingEnd, c.lastTickEnd = to, c.appended
	c.pending.eachBetween(from, to, c.wake)
	return c.waiters > 0 && to < c.appended
}

// checkReader starts watching the reader's context if the reader has not changed since the last tick. It reports
// whether the next tick must check again. c.mu must be locked.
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
