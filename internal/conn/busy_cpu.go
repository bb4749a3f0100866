package conn

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A BusyCPU detects whether other goroutines of this process keep all CPUs busy. All connections of a client share
// one BusyCPU. The zero value is ready for use.
//
// Giving up a busy CPU is expensive. A goroutine that parks (sleeps) or yields (calls runtime.Gosched) runs again
// only after several time slices of 10 ms. So while the CPU is busy, no goroutine yields, and a reader polls its
// socket before it parks.
//
// To detect a busy CPU, a BusyCPU measures how long yields take. It uses the yields in letOthersSubmit, and one
// extra yield after each slow reply.
type BusyCPU struct {
	until atomic.Int64 // end of the busy period, as Unix time in nanoseconds; 0: the CPU was never busy
	slow  atomic.Int32 // number of slow yields in a row
}

const (
	// A yield is slow if it takes at least the duration slowYield. A single slow yield does not prove that the CPU is
	// busy, because it may have another cause. slowYieldsInARow is the number of consecutive slow yields required.
	slowYield        = 5 * time.Millisecond
	slowYieldsInARow = 4

	// Fewer slow yields are required soon after a busy period, because many programs compute in bursts.
	slowYieldsAgain = 2

	// A yield can also be slow because the connection's own callers are working. That is no sign of a busy CPU, so the
	// yield is ignored if the callers' work can explain its duration.
	//
	// These constants estimate the time for that work. Each submitted exchange costs perSubmit. Each request and each
	// reply costs perRequest. Counting only exchanges would not be enough, because one command may have thousands of
	// keys to hash or values to decode.
	perSubmit  = 250 * time.Microsecond
	perRequest = 5 * time.Microsecond

	// A busy period lasts minBusyTime. Each further slow yield doubles the period, up to maxBusyTime.
	minBusyTime = time.Second
	maxBusyTime = 16 * time.Second

	// On a busy CPU, parking would delay the reader and all waiting callers by several time slices. So the reader first
	// polls its socket, for up to maxPollTime.
	//
	// Polling is useless if replies take longer than that. So after maxFailedPolls unsuccessful polls in a row, only
	// every nth reader polls, where n is retryPollsEvery.
	maxPollTime     = 4 * time.Millisecond
	maxFailedPolls  = 8
	retryPollsEvery = 64

	// While the reader polls, it lets other processes run at this interval.
	yieldCPUEvery = 50 * time.Microsecond
)

// busyAt reports whether the CPU is busy at the given time.
func (b *BusyCPU) busyAt(now time.Time) bool {
	until := b.until.Load()
	return until != 0 && now.UnixNano() < until
}

// recentlyBusyAt reports whether the CPU is busy at the given time or was busy shortly before. In both cases the CPU
// may soon be busy again.
func (b *BusyCPU) recentlyBusyAt(now time.Time) bool { return b.busyAt(now.Add(-maxBusyTime)) }

// activity counts the work of callers: exchanges and requests that they submitted, and
// replies that they received.
type activity struct{ exchanges, requests, replies int64 }

func (a activity) since(before activity) activity {
	return activity{a.exchanges - before.exchanges, a.requests - before.requests, a.replies - before.replies}
}

// learn updates the busy state after a yield. It takes the duration of the yield, and the work that callers did in
// that time. A slow yield is ignored if this work can explain its duration.
func (b *BusyCPU) learn(took time.Duration, gained activity) {
	allowed := time.Duration(gained.exchanges)*perSubmit + time.Duration(gained.requests+gained.replies)*perRequest
	if took < slowYield || took < allowed {
		if b.slow.Load() != 0 {
			b.slow.Store(0)
		}
		return
	}
	now := time.Now()
	if n := b.slow.Add(1); n >= slowYieldsInARow || n >= slowYieldsAgain && b.recentlyBusyAt(now) {
		busyTime := min(minBusyTime<<min(max(n-slowYieldsInARow, 0), 8), maxBusyTime)
		b.until.Store(now.Add(busyTime).UnixNano())
	}
}

// checkBusyCPU tests whether the CPU is busy: it yields to the Go scheduler and measures the delay. The test runs
// only if there is a reason for suspicion, which is a slow reply to x or a slow previous yield.
//
// The exchange x must have been submitted to an idle connection.
func (c *Conn) checkBusyCPU(x *Exchange) {
	busy, now := c.opts.BusyCPU, time.Now()
	if now.Sub(x.submittedAt) < slowYield && busy.slow.Load() == 0 || busy.busyAt(now) {
		return
	}
	c.mu.Lock()
	before := c.activity
	c.mu.Unlock()
	runtime.Gosched()
	took := time.Since(now)
	c.mu.Lock()
	busy.learn(took, c.activity.since(before))
	c.mu.Unlock()
}

// shouldPoll reports whether the reader polls the socket before it parks. c.mu
// must be locked.
func (c *Conn) shouldPoll() bool {
	return c.poller != nil && c.opts.BusyCPU.until.Load() != 0 && c.opts.BusyCPU.busyAt(time.Now()) &&
		(c.failedPolls < maxFailedPolls || c.readerTurns%retryPollsEvery == 0)
}

// pollSocket busy-waits, for up to maxPollTime, until there is something to read. Only the reader calls it.
func (c *Conn) pollSocket() {
	start := time.Now()
	for yielded := start; ; {
		if c.poller.state() != nothingToRead {
			c.failedPolls = 0
			return
		}
		now := time.Now()
		if now.Sub(start) >= maxPollTime {
			c.failedPolls++
			return
		}
		if now.Sub(yielded) >= yieldCPUEvery {
			yieldCPU()
			yielded = now
		}
	}
}

// newPoller returns a peeker for pollSocket, or nil for a TLS connection. Polling the socket would miss bytes that
// are already in the buffers of the TLS layer.
func newPoller(p *peeker) *peeker {
	if p == nil || p.tls {
		return nil
	}
	return peekerAt(p.raw, false)
}
