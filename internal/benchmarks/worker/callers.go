package worker

import (
	"context"
	"math/rand/v2"
	"time"
)

// caller makes the calls of one goroutine during one time slice.
type caller func(counter *counter) error

// The type `calls` is a set of n prepared calls. The field `do` is a function that makes call number i.
type calls struct {
	n  int
	do func(ctx context.Context, i int) error
}

// callTimeout is the timeout of each call. It is so long that it never expires. The benchmark sets a deadline anyway,
// because real programs do.
const callTimeout = time.Minute

// closedLoop returns a caller that makes randomly chosen calls, one after the other without a pause. The caller makes
// at least one call.
func (p calls) closedLoop(c Cell) caller {
	return func(counter *counter) error {
		timeEvery := c.latencyInterval()
		ctx, cancel := context.WithTimeout(context.Background(), counter.meter.Window+callTimeout)
		defer cancel()
		for turn := rand.IntN(timeEvery); ; turn++ {
			i := rand.IntN(p.n)
			var err error
			if turn%timeEvery == 0 {
				start := time.Now()
				err = p.do(ctx, i)
				counter.addLatency(time.Since(start))
			} else {
				err = p.do(ctx, i)
			}
			counter.addKeys(c.Keys)
			if err != nil || !counter.running() {
				return err
			}
		}
	}
}

// openLoop returns the function that caller number `index` runs. Together, the callers start calls at a fixed rate.
//
// Latency is measured from the scheduled start of a call, and no call is skipped. So if a client stalls, every delayed
// call has a high latency. Leaving these calls out would hide the stall, a mistake that is known as coordinated
// omission.
func (p calls) openLoop(c Cell, index int) caller {
	return func(counter *counter) error {
		m := counter.meter
		ctx, cancel := context.WithTimeout(context.Background(), m.Window+callTimeout)
		defer cancel()
		for n := index; float64(n) < m.Rate*m.Window.Seconds(); n += c.Callers {
			due := m.start.Add(time.Duration(float64(n) * float64(time.Second) / m.Rate))
			time.Sleep(time.Until(due))
			if err := p.do(ctx, rand.IntN(p.n)); err != nil {
				return err
			}
			counter.addLatency(time.Since(due))
			counter.addKeys(c.Keys)
		}
		return nil
	}
}
