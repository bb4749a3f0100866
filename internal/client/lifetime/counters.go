package lifetime

import (
	"sync"
	"sync/atomic"
)

// Counters contains the counters that change with every command. Each CPU usually has its own set of counters, so that
// CPUs do not wait for each other's cache lines. Counting needs no lock and no allocation, and the zero value is ready to use.
type Counters struct {
	all  [32]CounterSet
	next atomic.Uint32
	own  sync.Pool // holds each CPU's *CounterSet; a sync.Pool usually returns what the same CPU has put in last
}

// A CounterSet contains the counters of one CPU.
type CounterSet struct {
	Calls     atomic.Int64 // calls that have begun
	Ended     atomic.Int64 // calls that have ended
	Exchanges atomic.Int64
	Commands  atomic.Int64
	Hits      atomic.Int64 // hits of the client-side cache
	Misses    atomic.Int64
	offset    int64   // see CountExchange
	_         [8]byte // padding, so that each CounterSet has its own cache line
}

// CountExchange counts an exchange, and returns a number by which to sample it. The sets begin at different numbers, or none
// would have a sample among its first exchanges.
func (c *CounterSet) CountExchange() int64 { return c.Exchanges.Add(1) + c.offset }

// Current returns the counters of the current CPU. The caller must use them immediately, because the goroutine may
// move to another CPU.
func (p *Counters) Current() *CounterSet {
	c, ok := p.own.Get().(*CounterSet)
	if !ok {
		c = p.Next()
	}
	p.own.Put(c)
	return c
}

// Next returns the sets in turn. An object from a sync.Pool can keep one, because it mostly stays with its CPU.
func (p *Counters) Next() *CounterSet { return &p.all[p.next.Add(1)%uint32(len(p.all))] }

// sum returns the sum of one counter over all CPUs.
func (p *Counters) sum(counter func(*CounterSet) int64) (n int64) {
	for i := range p.all {
		n += counter(&p.all[i])
	}
	return n
}

// Running returns the number of running calls. The result may be too high, because it may include calls that have just
// ended. It is never too low. So once the client accepts no new calls, a result of 0 proves that all calls have ended.
func (p *Counters) Running() int64 {
	// Count the ended calls first, and the started calls second. In the opposite order, a call could start and end
	// between the two counts. It would be counted as ended but not as started, and the result would be too low.
	ended := p.sum(func(c *CounterSet) int64 { return c.Ended.Load() })
	return p.Begun() - ended
}

// Begun returns the number of calls that have begun.
func (p *Counters) Begun() int64 { return p.sum(func(c *CounterSet) int64 { return c.Calls.Load() }) }

// Commands returns the number of all commands.
func (p *Counters) Commands() int64 {
	return p.sum(func(c *CounterSet) int64 { return c.Commands.Load() })
}

// Exchanges returns the total number of exchanges.
func (p *Counters) Exchanges() int64 {
	return p.sum(func(c *CounterSet) int64 { return c.Exchanges.Load() })
}

// Hits returns the number of cache hits.
func (p *Counters) Hits() int64 { return p.sum(func(c *CounterSet) int64 { return c.Hits.Load() }) }

// Misses returns the number of cache misses.
func (p *Counters) Misses() int64 { return p.sum(func(c *CounterSet) int64 { return c.Misses.Load() }) }
