package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const (
	startTimeout = time.Minute
	trialTimeout = 2 * time.Minute

	// ramp is the warm-up period of a trial. Successful calls are not counted during it.
	ramp = 500 * time.Millisecond
	// defaultQuiet is the default length of the quiet period. A trial ends when no call has failed for this long.
	defaultQuiet = 2 * time.Second
	// maxOutage is the time limit for an outage. It is much longer than any election.
	maxOutage = 20 * time.Second

	pollInterval = 10 * time.Millisecond
)

// trial is one run of a test case with one client, on a new cluster.
type trial struct {
	*settings

	testCase testCase
	cluster  *realcluster.Cluster
	counters []countersByShard // the counters of each caller in a loop; arrivals use the same slots
	load     *load
	observer *observer
	phases   []phase
}

// phase is the time from one fault until servers and callers have recovered. All times are relative
// to the start of the call log.
type phase struct {
	shard    int           // the shard that the fault affects
	begin    time.Duration // start of the fault
	done     time.Duration // time at which fault.do returned
	writable time.Duration // when the affected shard became writable again
	end      time.Duration
	quiet    time.Duration // the phase ends after this much time without a failed call
}

// runTrial runs a test case with a client once.
func (s *settings) runTrial(ctx context.Context, c testCase, client clientKind) (o outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	startCtx, cancelStart := context.WithTimeout(ctx, startTimeout)
	defer cancelStart()
	cluster, err := realcluster.New(startCtx, c.scenario.clusterConfig())
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	t := &trial{settings: s, testCase: c, cluster: cluster, counters: newCounters(s.callers)}
	if c.scenario.losesMaster {
		if err := t.enableAppendOnlyFile(ctx, t.master(0)); err != nil {
			return o, err
		}
	}
	if err := t.run(ctx, client); err != nil {
		return o, err
	}
	increments, err := t.checkIncrements(ctx)
	if err != nil {
		return o, err
	}
	return t.outcome(increments), nil
}

// run starts the callers and the observer, runs the scenario, and then stops the callers and the
// observer.
func (t *trial) run(ctx context.Context, client clientKind) error {
	c, err := client.open(ctx, t.cluster.Addrs())
	if err != nil {
		return err
	}
	defer c.close()
	if err := warmUp(ctx, c, t.counters); err != nil {
		return err
	}
	t.load = startLoad(ctx, c, t.testCase.callers, t.rate, t.counters)
	defer t.load.stop()
	t.observer = observe(ctx, t.load.log, t.nodes())
	defer t.observer.stop()
	if err := sleep.For(ctx, ramp+t.before); err != nil {
		return err
	}
	return t.testCase.scenario.run(ctx, t)
}

// nodes returns the addresses of the nodes of each shard.
func (t *trial) nodes() (nodes [shards][]string) {
	for shard := range nodes {
		nodes[shard] = []string{t.master(shard), t.replica(shard)}
	}
	return nodes
}

// fault describes a fault, and says which shard it affects.
type fault struct {
	shard int
	// excluded is the address of the node that the scenario removes. Writes to this node are ignored when the trial
	// checks whether the shard is writable again.
	excluded string
	quiet    time.Duration // the phase ends after this time without failed calls; 0: defaultQuiet
	// do causes the fault. The outage is over when a write succeeds that began after the fault took
	// effect. By default, the fault is assumed to take effect when `do` is called.
	//
	// Some faults take effect later, so writes still succeed at first. For such a fault, `do` must call inEffect at
	// the moment when the fault takes effect.
	do func(ctx context.Context, inEffect func()) error
}

// inject causes a fault and waits until servers and callers have recovered.
func (t *trial) inject(ctx context.Context, f fault) error {
	p := phase{shard: f.shard, quiet: cmp.Or(f.quiet, defaultQuiet), begin: t.now()}
	since := p.begin
	if err := f.do(ctx, func() { since = t.now() }); err != nil {
		return err
	}
	p.done = t.now()
	var err error
	if p.writable, err = t.waitWritable(ctx, f, since); err != nil {
		return err
	}
	if err := t.waitQuiet(ctx, max(p.writable, p.done), p.quiet); err != nil {
		return err
	}
	p.end = t.now()
	t.phases = append(t.phases, p)
	return nil
}

func (t *trial) now() time.Duration { return t.load.log.now() }

func (t *trial) waitWritable(ctx context.Context, f fault, since time.Duration) (time.Duration, error) {
	for t.now() < since+maxOutage {
		if at, ok := t.observer.writableAt(f.shard, since, f.excluded); ok {
			return at, nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("nobody could write to shard %d for %v", f.shard, maxOutage)
}

// waitQuiet waits until no call hangs, and no call has failed for the duration `quiet`.
//
// It gives up after a time limit, which is set by the flag -after. The limit is proportional to `quiet`. For example,
// if `quiet` is a quarter of defaultQuiet, the limit is a quarter of -after.
func (t *trial) waitQuiet(ctx context.Context, from, quiet time.Duration) error {
	limit := time.Duration(float64(t.after) * quiet.Seconds() / defaultQuiet.Seconds())
	for now := t.now(); now < from+limit; now = t.now() {
		hangs := t.load.oldestCall() < now-quiet/2
		if !hangs && now-max(from, t.load.log.lastFailureAt()) >= quiet {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}
