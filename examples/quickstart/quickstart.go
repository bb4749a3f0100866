package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/examples/internal/target"
	"github.com/slotmesh/slotmesh/hashtag"
)

const (
	keyCount   = 1000
	groupCount = 10
	runs       = 5 // number of runs for each measurement
)

// demo is one run of the program. Its keys have a random prefix, so that they do not clash with
// other data.
type demo struct {
	client  *slotmesh.Client
	out     io.Writer
	servers slotmesh.Options
	pairs   []batch.Pair // keys that are spread over the cluster
	group   []batch.Pair // keys that are all in one slot
}

func runDemo(ctx context.Context, servers slotmesh.Options, migrate bool, out io.Writer) (err error) {
	t := &demo{out: out, servers: servers}
	t.client = slotmesh.NewWith(&servers, nil)
	defer t.client.Close()
	if err := target.Connect(ctx, t.client, servers); err != nil {
		return err
	}

	prefix := "quickstart:" + strings.ToLower(rand.Text()[:8])
	for i := range keyCount {
		t.pairs = append(t.pairs, batch.Pair{Key: fmt.Sprintf("%s:%d", prefix, i), Value: fmt.Sprintf("value %d", i)})
	}
	for i := range groupCount {
		t.group = append(t.group, batch.Pair{Key: fmt.Sprintf("{%s}:%d", prefix, i), Value: fmt.Sprintf("member %d", i)})
	}
	fmt.Fprintf(out, "Using %d keys %s:0, ... and %d keys {%s}:0, ... They are deleted at the end.\n", keyCount, prefix, groupCount, prefix)

	defer func() { err = errors.Join(err, t.deleteKeys(context.WithoutCancel(ctx))) }()
	t.printNodes()
	steps := []func(context.Context) error{t.strategies, t.hashTag}
	if migrate {
		steps = append(steps, t.migration)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	fmt.Fprintln(out, "\nAll values were correct.")
	return nil
}

// printNodes prints the number of slots and keys of each node.
func (t *demo) printNodes() {
	fmt.Fprintf(t.out, "\n  %-24s %6s %6s\n", "node", "slots", "keys")
	held := make(map[string]int)
	for _, g := range batch.NewPlan(t.client.SlotMap(), keysOf(t.pairs)).Groups() {
		for _, p := range g.Parts {
			held[g.Addr] += len(p.Keys)
		}
	}
	for _, shard := range t.client.SlotMap().Shards() {
		fmt.Fprintf(t.out, "  %-24s %6d %6d\n", shard.Master.Addr, shard.Slots(), held[shard.Master.Addr])
	}
}

// strategies sets the keys and reads them back with each strategy.
func (t *demo) strategies(ctx context.Context) error {
	keys := keysOf(t.pairs)
	plan := batch.NewPlan(t.client.SlotMap(), keys)
	fmt.Fprintf(t.out, "\n  %-18s %5s %9s %12s %10s\n", "", "keys", "requests", "round trips", "time")
	err := t.measure("MSET parallel", keyCount, plan.Waits(batch.Parallel), func() error {
		_, err := batch.MSet(ctx, t.client, t.pairs, batch.WithStrategy(batch.Parallel))
		return err
	})
	if err != nil {
		return err
	}
	for _, s := range []batch.Strategy{batch.Serial, batch.Pipelined, batch.Parallel} {
		err := t.measure("MGET "+s.String(), keyCount, plan.Waits(s), t.read(ctx, t.pairs, s))
		if err != nil {
			return err
		}
	}
	return nil
}

// hashTag writes and reads a group of keys that have the same hash tag, and therefore the same slot.
func (t *demo) hashTag(ctx context.Context) error {
	if _, err := batch.MSet(ctx, t.client, t.group); err != nil {
		return err
	}
	if err := t.measure("MGET one hash tag", groupCount, 1, t.read(ctx, t.group, batch.Parallel)); err != nil {
		return err
	}
	slot := hashtag.Slot(t.group[0].Key)
	fmt.Fprintf(t.out, "\n"+
		"  requests: commands that were sent; keys in the same slot share one\n"+
		"  round trips: network waits that follow one another\n"+
		"  time: median of %d runs\n\n"+
		"  The %d keys with one hash tag are all in slot %d on %s,\n"+
		"  so one native MGET reads them all, atomically.\n",
		runs, groupCount, slot, t.client.SlotMap().Master(slot))
	return nil
}

// read returns a function that reads pairs and checks every value.
func (t *demo) read(ctx context.Context, pairs []batch.Pair, s batch.Strategy) func() error {
	return func() error {
		values, err := batch.MGet(ctx, t.client, keysOf(pairs), batch.WithStrategy(s))
		if err != nil {
			return err
		}
		return verify(values, pairs)
	}
}

// measure runs f several times and prints the median time.
func (t *demo) measure(what string, keys, waits int, f func() error) error {
	var times [runs]time.Duration
	before := t.client.Stats().Commands
	for i := range times {
		start := time.Now()
		if err := f(); err != nil {
			return err
		}
		times[i] = time.Since(start)
	}
	requests := (t.client.Stats().Commands - before) / runs
	slices.Sort(times[:])
	fmt.Fprintf(t.out, "  %-18s %5d %9d %12d %7.2f ms\n", what, keys, requests, waits, float64(times[runs/2].Microseconds())/1000)
	return nil
}

// deleteKeys deletes all keys that the demo may have set.
func (t *demo) deleteKeys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	gone, err := batch.Del(ctx, t.client, append(keysOf(t.pairs), keysOf(t.group)...))
	if err != nil {
		return fmt.Errorf("deleting the keys failed, some are left: %w", err)
	}
	fmt.Fprintf(t.out, "Deleted %d keys.\n", gone.Count())
	return nil
}

// verify returns an error if a value that was read is not the value that was set.
func verify(values *batch.Values, want []batch.Pair) error {
	for i, p := range want {
		switch got, ok := values.At(i); {
		case !ok:
			return fmt.Errorf("wrong value: key %s is missing, want %q", p.Key, p.Value)
		case got != p.Value:
			return wrongValue(p, got)
		}
	}
	return nil
}

func wrongValue(p batch.Pair, got string) error {
	return fmt.Errorf("wrong value: key %s holds %q, want %q", p.Key, got, p.Value)
}

func keysOf(pairs []batch.Pair) []string {
	keys := make([]string, len(pairs))
	for i, p := range pairs {
		keys[i] = p.Key
	}
	return keys
}
