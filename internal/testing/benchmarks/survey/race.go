package main

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const (
	// lapTimeout ends a cell in which something hangs.
	lapTimeout = time.Minute
	// profileTime is how long slotmesh runs for -cpuprofile.
	profileTime = 3 * time.Second

	// A peer leaves a race if it has less than hopelessShare of the fastest peer's throughput in each of the first
	// qualifyingRounds. Only the fastest peer counts, and slow peers would take most of the time.
	qualifyingRounds = 2
	hopelessShare    = 0.75
)

// A lap is what one entrant has done in one round.
type lap struct {
	// checked is the number of results that were compared with the expected ones, and were right. Nothing else counts as work.
	checked   int
	took, cpu time.Duration
	allocs    uint64
	bystander bystanding // only for moves of slots
}

func (l lap) rate() float64 { return float64(l.checked) / l.took.Seconds() }
func (l lap) cost() float64 { return float64(l.cpu) / float64(l.checked) }

// An entrant is one way to do a job.
type entrant struct {
	name string
	run  func() lap
}

// race lets the entrants take turns, and begins each round with another one. The first entrant is ours.
func (c *contest) race(entrants ...entrant) {
	expect(len(entrants) > 1, "the job has no peer")
	standings := make([]standing, len(entrants))
	for i, e := range entrants {
		standings[i].name = e.name
	}
	end := time.Now().Add(time.Duration(c.survey.rounds) * c.survey.limit)
	for round := 0; round < c.survey.rounds && (round == 0 || time.Now().Before(end)); round++ {
		if round == qualifyingRounds {
			dropHopeless(standings[1:])
		}
		for turn := range entrants {
			if i := (round + turn) % len(entrants); !standings[i].dropped {
				standings[i].laps = append(standings[i].laps, c.runLap(entrants[i]))
			}
		}
	}
	if c.survey.profile != "" {
		must(worker.WithProfile(c.survey.profile, func() error {
			for start := time.Now(); time.Since(start) < profileTime; {
				c.runLap(entrants[0])
			}
			return nil
		}))
	}
	c.standings = standings
}

func (c *contest) runLap(e entrant) (l lap) {
	must(c.interrupted.Err())
	err := catch(func() {
		l = e.run()
		expect(l.checked > 0, "no result was checked")
	})
	if err != nil {
		must(fmt.Errorf("%s: %w", e.name, err))
	}
	return l
}

func dropHopeless(peers []standing) {
	best := fastest(peers)
	for i := range peers {
		peers[i].dropped = true
		for round, l := range peers[i].laps {
			if l.rate() >= hopelessShare*best.laps[round].rate() {
				peers[i].dropped = false
			}
		}
	}
}

// A call is one way to make the calls of a job.
type call struct {
	name string
	// do makes one call, and returns how many of its results are right. That must be the count of the input.
	// Each lap begins with i = 0, no two calls of a lap have the same i, and i%callers identifies the caller.
	do func(i int) (right int, err error)
}

// one returns the results of a call that has one result.
func one(isRight bool, err error) (int, error) { return tally(isRight), err }

// tally returns 1 for a right result, and 0 for a wrong one.
func tally(isRight bool) int {
	if isRight {
		return 1
	}
	return 0
}

// raceCalls races callers that each make their next call as soon as they have a reply. The first call is ours.
func (c *contest) raceCalls(calls ...call) {
	if c.besideDefaults {
		calls = calls[:2]
	}
	runtime.GC() // the garbage of the preparation is no client's
	var entrants []entrant
	for _, call := range calls {
		// A lap that does not count opens the connections, and fills the buffers and caches.
		c.runLap(entrant{call.name, func() lap { return c.loop(call, c.warmUpCalls) }})
		entrants = append(entrants, entrant{call.name, func() lap { return c.loop(call, 0) }})
	}
	c.race(entrants...)
}

// loop runs the callers for one slice, but for at least `least` calls each. It times the calls from the start of the first
// to the end of the last, so that no part of a long call is left out.
func (c *contest) loop(call call, least int) lap {
	c.before()
	var over atomic.Bool
	var calls atomic.Int64
	defer over.Store(true)
	callers, count, supply := c.callers, c.count, c.supply
	begin, ended := make(chan struct{}), make(chan error, callers)
	for caller := range callers {
		go func() {
			<-begin
			ended <- catch(func() {
				n := 0
				for more := true; more; more = n != supply && (n < least || !over.Load()) {
					right, err := call.do(n*callers + caller)
					must(err)
					if right != count {
						must(fmt.Errorf("%d right results instead of %d", right, count))
					}
					n++
				}
				calls.Add(int64(n))
			})
		}()
	}
	timeout := time.After(c.slice() + lapTimeout)
	l := timed(func() {
		defer time.AfterFunc(c.slice(), func() { over.Store(true) }).Stop()
		close(begin)
		for range callers {
			select {
			case err := <-ended:
				must(err)
			case <-timeout:
				must(errors.New("a call does not return"))
			}
		}
	})
	l.checked = int(calls.Load()) * count
	c.after(int(calls.Load()))
	return l
}

// slice returns the duration of a lap. It is longer for many callers, so that each of them makes several calls.
func (c *contest) slice() time.Duration { return c.survey.slice * time.Duration(1+c.callers/1000) }

// timed returns what f costs this process.
func timed(f func()) lap {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cpu, start := worker.CPUTime(), time.Now()
	f()
	l := lap{took: time.Since(start), cpu: worker.CPUTime() - cpu}
	runtime.ReadMemStats(&after)
	l.allocs = after.Mallocs - before.Mallocs
	return l
}

// fastest returns the entrant with the highest median throughput, among those that have run all rounds.
func fastest(standings []standing) standing {
	finishers := slices.DeleteFunc(slices.Clone(standings), func(s standing) bool { return s.dropped })
	return slices.MaxFunc(finishers, func(a, b standing) int { return cmp.Compare(a.medianRate(), b.medianRate()) })
}
