package conn

import (
	"context"
	"reflect"
	"time"
)

// These constants decide when the connection starts to watch the context of the reader, the goroutine that currently
// reads replies. To watch a context means to call context.AfterFunc, so that the read is interrupted when the context
// ends.
//
// context.AfterFunc costs more than a short read, so a read normally starts unwatched. A timer fires every
// ContextCheckInterval. If the timer finds the same reader twice in a row, it starts to watch that reader's context.
// So a reader may notice the end of its context up to two intervals late.
const (
	ContextCheckInterval = 5 * time.Millisecond
	slowReadTime         = time.Millisecond
)

// startReading makes sure that the next read is interrupted when ctx ends. Watching ctx is costly, so startReading
// normally only starts a timer. The timer begins to watch ctx if the read takes long.
//
// In two cases, startReading watches ctx immediately:
//   - The read will probably be slow, because the argument `lasts` is true or the previous read was slow.
//   - No other caller is waiting, so the CPU is probably idle. On an idle CPU, each Go timer needs a hardware timer,
//     which costs more than watching ctx.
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
	stop func() bool     // stops watching the context; nil if no context is watched
	kept bool
}

// The variables `cancelled` and `timed` hold the types of the contexts that context.WithCancel and context.WithTimeout
// return. A contextWatch may stay active after a read only if its context has one of these types.
//
// Stopping the watch calls methods of the context, possibly after the caller has returned. Such a late call is safe
// for these two types. It is not safe for a custom context type, because the application may already have reused the
// context for another call.
var cancelled, timed = func() (cancelled, timed reflect.Type) {
	a, cancel := context.WithCancel(context.Background())
	defer cancel()
	b, cancel := context.WithTimeout(a, time.Hour)
	defer cancel()
	return reflect.TypeOf(a), reflect.TypeOf(b)
}()

// watchReaderContext makes sure that the read from the socket is interrupted when c.readerCtx ends. That is the
// context of the caller that is currently reading. If a caller with a different context reads later, its read is not
// interrupted. c.mu must be locked.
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

// tick tells long-waiting callers to start watching ctx.Done. A caller ignores ctx.Done until it has waited for a
// whole ContextCheckInterval, which keeps short waits cheap. While callers are waiting, a timer calls tick once per
// interval.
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

// wakeDozing wakes the callers that submitted their exchanges before the previous call of Conn.tick. These callers
// have ignored ctx.Done so far. When they go back to sleep, they also wait for ctx.Done.
//
// wakeDozing returns true if newer callers may be asleep too, which means that Conn.tick must run again. c.mu must be
// locked.
func (c *Conn) wakeDozing() (others bool) {
	from, to := c.dozingEnd, c.lastTickEnd
	c.dozingEnd, c.lastTickEnd = to, c.appended
	c.pending.eachBetween(from, to, c.wake)
	return c.waiters > 0 && to < c.appended
}

// checkReader runs at each tick, and looks at the caller that is reading from the connection. If that caller was
// already reading at the previous tick, checkReader starts to watch its context. If the caller is new, checkReader
// returns true, which means that the next tick must check again. c.mu must be locked.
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
