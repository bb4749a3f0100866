package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/examples/internal/target"
	"github.com/slotmesh/slotmesh/slotmap"
)

// settleTime is the time limit for reading all counters, and also for deleting them.
const settleTime = 10 * time.Second

// demo is one run of the program: a client, its callers, and the results of their calls.
type demo struct {
	set     settings
	out     io.Writer
	client  *slotmesh.Client
	shards  []*shard
	callers []*caller
	clock   clock
	stats   *stats
	display *display

	external bool          // the cluster does not run in this process
	promoted time.Duration // time at which the replica became the master
}

// shard is a range of slots that one master served at the start. The shard keeps its number when
// another node becomes its master.
type shard struct {
	number   int
	ranges   []slotmap.Range
	master   string // address of the master at the start
	replicas []string
}

func (s *shard) String() string { return fmt.Sprintf("shard %d", s.number) }

func (s *shard) slots() string { return strings.Trim(fmt.Sprint(s.ranges), "[]") }

// clock measures the time since the start of the calls.
type clock struct{ start time.Time }

func (c clock) now() time.Duration { return time.Since(c.start) }

// waitUntil waits until the clock has reached the given time. It returns false if ctx ends first.
func (c clock) waitUntil(ctx context.Context, at time.Duration) bool {
	timer := time.NewTimer(at - c.now())
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// newDemo connects to the cluster and prints its shards.
func newDemo(ctx context.Context, set settings, servers slotmesh.Options, out io.Writer) (*demo, error) {
	t := &demo{set: set, out: out}
	t.display = newDisplay(t)
	t.client = slotmesh.NewWith(&servers, func(o *slotmesh.Options) {
		o.Trace = t.display.trace()
	})
	if err := target.Connect(ctx, t.client, servers); err != nil {
		return nil, errors.Join(err, t.client.Close())
	}
	for i, s := range t.client.SlotMap().Shards() {
		mine := &shard{number: i + 1, ranges: s.Ranges, master: s.Master.Addr}
		for _, r := range s.Replicas {
			mine.replicas = append(mine.replicas, r.Addr)
		}
		t.shards = append(t.shards, mine)
	}
	if len(t.shards) == 0 {
		return nil, errors.Join(errors.New("no master of the cluster has slots"), t.client.Close())
	}
	t.callers = newCallers(t.shards, set.callers)
	t.printIntroduction()
	return t, nil
}

func (t *demo) printIntroduction() {
	fmt.Fprintf(t.out, "  %-8s %-13s %-21s %s\n", "", "slots", "master", "replicas")
	for _, s := range t.shards {
		fmt.Fprintf(t.out, "  %-8v %-13s %-21s %s\n", s, s.slots(), s.master, strings.Join(s.replicas, " "))
	}
	rate := "as many calls as possible"
	if t.set.rate > 0 {
		rate = fmt.Sprintf("%d calls per second", t.set.rate)
	}
	fmt.Fprintf(t.out, "\nEach shard has %d callers, which together make %s.\n"+
		"Each caller has a counter: INCR and GET in turn, with a deadline of %v.\n\n", t.set.callers, rate, t.set.deadline)
}

// run makes calls until the function `scenario` returns, and then prints the summary.
func (t *demo) run(ctx context.Context, scenario func(context.Context) error) (err error) {
	defer func() { err = errors.Join(err, t.client.Close()) }()
	defer func() { err = errors.Join(err, t.deleteCounters(context.WithoutCancel(ctx))) }()
	t.clock = clock{time.Now()}
	t.stats = newStats(t.clock, len(t.shards))
	defer t.client.Router().Subscribe(t.display.mapChanged)()
	done := t.display.start()
	err = t.load(ctx, scenario)
	done()
	if err != nil {
		return err
	}
	if err := t.readCounters(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	return t.printSummary()
}

// load runs all callers in the background until the function `scenario` returns. It then waits until their last calls
// have ended.
func (t *demo) load(ctx context.Context, scenario func(context.Context) error) error {
	calling, stop := context.WithCancel(ctx)
	var calls sync.WaitGroup
	for i, c := range t.callers {
		calls.Go(func() { t.keepCalling(calling, c, i) })
	}
	err := scenario(ctx)
	t.stats.stop()
	stop()
	calls.Wait()
	return err
}

// readCounters reads the final value of each counter. The callers may not know this value, because their last INCRs
// may have run although no reply arrived.
func (t *demo) readCounters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for _, c := range t.callers {
		value, err := t.read(ctx, c)
		for err != nil && ctx.Err() == nil {
			value, err = t.read(ctx, c)
		}
		if err != nil {
			return fmt.Errorf("comparing the counters failed: reading %s: %w", c.key, err)
		}
		c.record(value, value)
	}
	return nil
}

// deleteCounters deletes the keys of all counters.
func (t *demo) deleteCounters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	var keys []string
	for _, c := range t.callers {
		keys = append(keys, c.key)
	}
	if _, err := batch.Del(ctx, t.client, keys); err != nil {
		return fmt.Errorf("deleting the keys failed, some are left: %w", err)
	}
	return nil
}
