package conn

import (
	"runtime"
	"time"
)

// A yield decides whether the writer or the reader should call runtime.Gosched, to let other goroutines run first.
//
// Yielding gives other callers time to submit, so that one Write or Read serves more requests. With 64 callers, a GET
// would take 2.3 times as much CPU time without yielding.
//
// But yielding has a cost, on a busy CPU up to a whole time slice. So the next yields are skipped after either of
// these events:
//   - A yield was slow, and too few exchanges were submitted during it.
//   - Nothing was submitted during many yields in a row.
//
// The number of skipped yields doubles each time. With a single caller, a GET would take 1.3 times as much CPU time if
// no yields were skipped.
type yield struct {
	skip      int // number of yields that will be skipped
	penalty   int
	fruitless int // number of consecutive yields during which no caller submitted an exchange

	replies int64 // value of activity.replies at the last yield
}

const (
	yields       = 2 // number of calls of runtime.Gosched in one yield
	shortYield   = 100 * time.Microsecond
	longYield    = time.Millisecond
	perExchange  = 20 * time.Microsecond // a long yield pays off if it takes at most this long for each exchange that was submitted meanwhile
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

// learn decides whether to skip future yields, based on the last yield. `gained` is the number of exchanges that other
// callers submitted during that yield, and `took` is its duration.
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

// letOthersSubmit calls runtime.Gosched, so that other callers can submit their requests. It returns how long this
// yield took. c.mu must be locked; the method unlocks it during the yield.
func (c *Conn) letOthersSubmit(y *yield) (took time.Duration) {
	before := c.activity
	// The callers may spend this yield decoding replies that arrived earlier. So the work of this yield includes all
	// replies that have arrived since the previous yield.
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
