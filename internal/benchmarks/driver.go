package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// A driver measures one workload, called a cell, in several rounds. In each round, the clients run one after the
// other, each for one time slice. The client processes are restarted for each cell, so that earlier cells do not
// affect the measured peak memory.
type driver struct {
	settings  *settings
	result    *result
	config    clients.Config
	errors    io.Writer
	processes map[string]*process // by the name of the client
}

// runCell measures one benchmark configuration (a Cell) with each client. If a client fails, the error is stored in
// that client's result, and the other clients continue.
func (s *settings) runCell(ctx context.Context, servers *testbed, c worker.Cell, errors io.Writer) *result {
	start := time.Now()
	config, err := servers.prepare(ctx, c)
	config.Timeout = cmp.Or(s.timeout, config.Timeout)
	r := newResult(c, s.clients)
	d := &driver{settings: s, result: r, config: config, errors: errors, processes: map[string]*process{}}
	if err != nil {
		d.forEachClient(ctx, 0, func(*clientResult) error { return err })
		return r
	}
	if c.OpenLoop {
		r.Rate = s.peakRate(ctx, servers, c, errors) / 2
	}
	d.runRounds(ctx)
	r.Took = time.Since(start)
	return r
}

// peakRate runs the workload c with callers that never pause. It returns the calls per second of the fastest peer (a
// client of another project). If no peer runs this workload, it returns the rate of the fastest client.
func (s *settings) peakRate(ctx context.Context, servers *testbed, c worker.Cell, errors io.Writer) (rate float64) {
	short := *s
	short.rounds, short.restarts, short.profile = min(s.rounds, 3), 0, ""
	c.OpenLoop = false
	r := short.runCell(ctx, servers, c, errors)
	if best := r.bestOfPeers(""); best.PerSec > 0 {
		return best.PerSec
	}
	for _, client := range r.Clients {
		rate = max(rate, client.Median.PerSec)
	}
	return rate
}

func (d *driver) runRounds(ctx context.Context) {
	defer d.closeProcesses()
	c := d.result.Cell
	window := c.Window(d.settings.slice)
	// If c.Spin is set, other goroutines keep all processors busy. A client then needs more time to connect and to
	// adapt, so the warm-up is longer.
	warmUp := choose(c.Spin, 3*window, window/4)
	request := worker.MeasureRequest{Cell: c, Ramp: window / 8, Window: window, Rate: d.result.Rate, Profile: d.settings.profile}
	for round := range d.settings.rounds {
		if round == 0 || d.restartsBefore(round) > d.restartsBefore(round-1) {
			d.closeProcesses()
			d.forEachClient(ctx, round, func(client *clientResult) error { return d.start(ctx, client, warmUp) })
		}
		d.forEachClient(ctx, round, func(client *clientResult) error {
			sample, err := d.processes[client.Client].measure(request)
			if err == nil {
				client.Rounds = append(client.Rounds, sample)
				client.Median = medians(client.Rounds)
			}
			return err
		})
	}
}

// restartsBefore returns how often the client processes are restarted before the given round begins, in total. The
// restarts are spread evenly over the rounds.
//
// There are no restarts if the workload has huge calls or sets Cell.Spin, because warming up a new process would take
// too long.
func (d *driver) restartsBefore(round int) int {
	if c := d.result.Cell; c.IsHuge() || c.Spin {
		return 0
	}
	return round * (d.settings.restarts + 1) / d.settings.rounds
}

// start starts the process of a client, and warms up its connections and buffers.
//
// The warm-up is skipped if the workload has huge calls, because it would take as long as a round of measurement. The
// first round is then slower, but one slow round hardly changes the median.
func (d *driver) start(ctx context.Context, client *clientResult, warmUp time.Duration) error {
	c := d.result.Cell
	p, err := d.settings.launcher.start(ctx, client.client, d.config, c.Procs)
	if err != nil {
		return err
	}
	d.processes[client.Client] = p
	if !c.IsHuge() {
		_, err = p.measure(worker.MeasureRequest{Cell: c, Window: warmUp, Rate: d.result.Rate})
	}
	return err
}

// forEachClient calls f for each client that has not failed. Each round starts with a different client. If f returns
// an error, the client has failed, and its process is closed.
func (d *driver) forEachClient(ctx context.Context, round int, f func(*clientResult) error) {
	all := d.result.Clients
	for i := range all {
		client := all[(round+i)%len(all)]
		if client.Error != "" || ctx.Err() != nil {
			continue
		}
		if err := f(client); err != nil && ctx.Err() == nil {
			d.fail(client, err)
		}
	}
}

func (d *driver) fail(client *clientResult, err error) {
	client.Error = err.Error()
	fmt.Fprintf(d.errors, "FAILED %s: %v\n", d.result.Name, err)
	if p, ok := d.processes[client.Client]; ok {
		p.close()
		delete(d.processes, client.Client)
	}
}

func (d *driver) closeProcesses() {
	var closing sync.WaitGroup
	for _, p := range d.processes {
		closing.Go(p.close)
	}
	closing.Wait()
	clear(d.processes)
}
