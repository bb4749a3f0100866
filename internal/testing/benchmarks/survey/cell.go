package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
)

// A cell is one job with one input, on loopback or with a delay.
type cell struct {
	name    string
	job     job
	delayed bool
	input   input
	outcome
	besideDefaults outcome // of a second race, for -summary
}

// A contest is a cell while it runs. It has all that a job needs.
type contest struct {
	input   // that of the cell, with the defaults filled in
	delayed bool
	// besideDefaults leaves only the first peer in the race, which is go-redis, and gives it its default pool.
	besideDefaults bool
	survey         *survey
	site           *site
	// ctx is the context of all calls. It never ends, because some clients take a slower path for a context that can.
	ctx context.Context
	// interrupted ends with Ctrl-C.
	interrupted context.Context
	cleanups    []func()

	keys, values []string // the data of the job; see makeKeys

	standings []standing // the result of the race

	// A job can set the following fields before its race.

	// before and after run around each lap, and are not timed. `after` gets the number of calls.
	before func()
	after  func(calls int)
	// supply is the number of calls that each caller can make in a lap, for a job that uses up its data. 0 means no limit.
	supply int
	// warmUpCalls is the least number of calls that each caller makes before the first round.
	warmUpCalls int
	// sharesValues sets CacheOptions.ShareValues.
	sharesValues bool
}

func (c *cell) siteKind() siteKind {
	kind := c.job.servers
	kind.shards = cmp.Or(c.input.shards, kind.shards, usualShards)
	kind.announcesProxy = kind.forOps && c.delayed
	return kind
}

// run runs the job, and stores the outcomes.
func (c *cell) run(ctx context.Context, s *survey, servers *site) {
	c.outcome = c.hold(ctx, s, servers, false)
	if s.summary && c.err == nil {
		c.besideDefaults = c.hold(ctx, s, servers, true)
		c.err = c.besideDefaults.err
	}
}

// hold runs the job once, with new clients and data.
func (c *cell) hold(ctx context.Context, s *survey, servers *site, besideDefaults bool) outcome {
	running := &contest{
		input:   input{callers: max(1, c.input.callers), count: max(1, c.input.count), bytes: cmp.Or(c.input.bytes, usualBytes)},
		delayed: c.delayed, besideDefaults: besideDefaults, survey: s, site: servers,
		ctx: context.Background(), interrupted: ctx, before: func() {}, after: func(int) {},
	}
	err := catch(func() {
		must(servers.prepare(ctx, c.siteKind()))
		c.job.run(running)
		expect(running.standings != nil, "the job has run no race")
	})
	for _, cleanup := range slices.Backward(running.cleanups) {
		cleanup()
	}
	if err != nil {
		err = errors.Join(err, servers.close()) // the servers can be in any state
	}
	return outcome{running.standings, err}
}

// atEnd runs f when the cell has ended.
func (c *contest) atEnd(f func()) { c.cleanups = append(c.cleanups, f) }

// A failure is the value of the panic that ends a cell.
type failure struct{ error }

// must ends the cell if err is not nil, as Fatal ends a test. That keeps the jobs short.
func must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// must1 is must for a function that also returns a value.
func must1[T any](value T, err error) T {
	must(err)
	return value
}

// expect ends the cell if ok is false.
func expect(ok bool, format string, args ...any) {
	if !ok {
		must(fmt.Errorf(format, args...))
	}
}

// catch calls f, and returns the error of `must`, or any other panic as an error.
func catch(f func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = p.error
		default:
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	f()
	return nil
}
