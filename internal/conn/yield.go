package conn

import (
	"runtime"
	"time"
)

// A yield decides whether the writer or the reader should let other goroutines run first.
//
// Yielding gives other callers time to submit, so that one Write or Read serves more requests. With 64 callers, a GET
// would take 2.3 times as much CPU time without yielding.
//
// But on a busy CPU, one yield may cost a whole time slice. So yielding is paused when it does not help:
//   - after a slow yield during which too few exchanges were submitted
//   - after many yields in a row during which nothing was submitted
//
// Each pause skips twice as many yields as the previous pause. With a single caller, a GET would take 1.3 times as
// much CPU time without the pauses.
type yield struct {
	skip      int // number of yields that will be skipped
	penalty   int
	fruitless int // number of yields in a row during which nothing was submitted

	replies int64 // value of activity.replies at the last yield
}

const (
	yields       = 2 // number of calls of runtime.Gosched in one yield
	shortYield   = 100 * time.Microsecond
	longYield    = time.Millisecond
	perExchange  = 20 * time.Microsecond // a yield may take this long for each exchange that is submitted during it
	maxFruitless = 64
	minPenalty   = 8
	maxPenalty   = 4096
)

// due reports whether the caller should yield now.
func (y *yield) due() bool {
	if y.skip > 0 {
		y.skip--
	}
	return y.skip == 0
}

// learn decides whether to skip future yields. The arguments describe the last yield: how many exchanges other callers
// submitted, and how long it took.
func (y *yield) learn(gained int64, took time.Duration) {
	switch {
	case gained > 0 && took <= max(longYield, time.Duration(gained)*perExchange):
		y.fruitless, y.penalty = 0, 0
		return
	case took <= shortYield:
		if y.fruitless++; y.fruitless < maxFruitless {
			return
		}
	}
	y.fruitless = 0
	y.penalty = min(max(2*y.penalty, minPenalty), maxPenalty)
	y.skip = y.penalty
}

// letOthersSubmit yields to callers that may be about to submit, and returns
// the duration of the yield. c.mu must be locked. It is unlocked during the
// yield.
func (c *Conn) letOthersSubmit(y *yield) (took time.Duration) {
	before := c.activity
	// Count the replies since the previous yield, not only those that arrive during this yield. Their callers may
	// still be decoding them now.
	before.replies, y.replies = y.replies, before.replies
	if !y.due() {
		return 0
	}
	start := time.Now()
	if c.opts.BusyCPU.busyAt(start) {
		return 0
	}
	c.mu.Unlock()
	for range yields {
		runtime.Gosched()
	}
	took = time.Since(start)
	c.mu.Lock()
	gained := c.activity.since(before)
	y.learn(gained.exchanges, took)
	c.opts.BusyCPU.learn(took, gained)
	return took
}
