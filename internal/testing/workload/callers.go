// Package workload has the callers of a test, and a ledger for their writes.
//
// It works in real and in virtual time, and with any client. For faults, use package clustertest or the harness of the scenarios.
package workload

import (
	"sync"
	"sync/atomic"
	"time"
)

// Callers are goroutines that make calls.
type Callers struct {
	running sync.WaitGroup
	stopped atomic.Bool
}

// Loop starts n callers. Each repeats call without a pause, until call returns false or Stop is called. Callers and
// their turns are numbered from 0.
//
// Virtual time advances only while all goroutines wait, so an endless loop needs a server with a latency.
func Loop(n int, call func(caller, turn int) (more bool)) *Callers {
	c := new(Callers)
	for caller := range n {
		c.running.Go(func() {
			for turn := 0; !c.stopped.Load() && call(caller, turn); turn++ {
			}
		})
	}
	return c
}

// Arrivals starts n calls in each interval, until Stop is called. Each call has its own goroutine, as in an HTTP server, so
// slow calls do not lower the rate. The calls of an interval and the intervals are numbered from 0.
func Arrivals(n int, interval time.Duration, call func(caller, turn int)) *Callers {
	c := new(Callers)
	c.running.Go(func() {
		for turn := 0; !c.stopped.Load(); turn++ {
			for caller := range n {
				c.running.Go(func() { call(caller, turn) })
			}
			time.Sleep(interval)
		}
	})
	return c
}

// Wait waits until all callers have ended.
func (c *Callers) Wait() { c.running.Wait() }

// Stop starts no further call, and waits for the running ones. It may be called several times.
func (c *Callers) Stop() {
	c.stopped.Store(true)
	c.Wait()
}
