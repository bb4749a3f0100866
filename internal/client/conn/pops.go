package conn

import (
	"cmp"
	"slices"
	"time"
)

// The reply to a pop can hold the only copy of some data: see RequestBatch.PopsEnd.

// popPatience stands in for a ReadTimeout that is off.
const popPatience = 5 * time.Second

// endsSoonWithin is when a batch with EndsSoon is overdue.
const endsSoonWithin = 1750 * time.Millisecond

// PopPatience returns how long the reply to a pop is awaited after its caller would have left.
func PopPatience(readTimeout time.Duration) time.Duration {
	return cmp.Or(max(0, readTimeout), popPatience)
}

// PopPatience is that function for the ReadTimeout of c.
func (c *Conn) PopPatience() time.Duration { return PopPatience(c.opts.ReadTimeout) }

// AwaitsPop reports whether x lacks the reply to a pop.
func (c *Conn) AwaitsPop(x *RequestBatch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.awaitsPop(x)
}

// awaitsPop is AwaitsPop. c.mu must be locked.
func (c *Conn) awaitsPop(x *RequestBatch) bool {
	return !x.ended && !c.unwritten(x) && x.answered() < x.PopsEnd
}

// CloseAfterPops is like Close, but first waits for the replies to the pops that were written. All other batches end at once.
//
// A pop that would block for long is ended by closing the sending half. The node then closes the connection, and still delivers an
// element that is on its way.
func (c *Conn) CloseAfterPops() {
	if blocks, endsSoon, hasPops := c.leaveOnlyPops(); hasPops {
		var blocked time.Duration
		if endsSoon {
			blocked = endsSoonWithin
		}
		if blocks {
			defer time.AfterFunc(blocked, func() {
				if !c.CloseWrite() {
					c.Abort(ErrClosed)
				}
			}).Stop()
		}
		defer time.AfterFunc(blocked+c.PopPatience(), func() { c.Abort(ErrClosed) }).Stop()
		c.goroutines.Wait() // a retired connection closes with its last reply
	}
	c.Close()
}

// leaveOnlyPops retires the connection and ends all batches without a pop, if any batch has one. It describes how the pops wait.
func (c *Conn) leaveOnlyPops() (blocks, endsSoon, hasPops bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	batches := slices.Clone(c.check.withheld)
	c.pending.each(func(x *RequestBatch) bool {
		batches = append(batches, x)
		return true
	})
	mayAwaitPop := func(x *RequestBatch) bool {
		return c.awaitsPop(x) || (x.Flags.Has(MayPop) && !x.ended && !c.unwritten(x))
	}
	if !slices.ContainsFunc(batches, mayAwaitPop) {
		return false, false, false
	}
	c.retireLocked()
	for _, x := range batches {
		if mayAwaitPop(x) {
			blocks, endsSoon = blocks || x.Block != 0, endsSoon || x.Flags.Has(EndsSoon)
		} else {
			c.abandon(x, ErrClosed)
		}
	}
	return blocks, endsSoon, true
}
