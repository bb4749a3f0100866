package worker

import (
	"context"
	"math/rand/v2"
	"time"
)

// caller makes the calls of one goroutine during one time slice.
type caller func(counter *counter) error

// calls is a set of n prepared calls. The field `do` is a function that makes call number i.
type calls struct {
	n  int
	do func(ctx context.Context, i int) error
}

// callTimeout is the timeout of each call. It is so long that it never expires. The benchmark sets a deadline anyway,
// because real programs do.
const callTimeout = time.Minute

// closedLoop returns a caller that makes randomly chosen calls, one after the other. It pauses only beside a
// background job. The caller makes at least one call.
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
			counter.addCall()
			if err != nil || !counter.running() {
				return err
			}
			if c.hasJob() {
				time.Sleep(jobPause)
			}
		}
	}
}
