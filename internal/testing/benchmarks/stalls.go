package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const (
	stallShards    = 6 // each with one replica
	stallKeys      = 50
	stallLength    = 50 * time.Millisecond
	stallEvery     = 400 * time.Millisecond
	stallReadEvery = 5 * time.Millisecond
	stallSlice     = 2 * (2 * stallShards) * stallEvery // each node stalls twice
)

var stallClients = []struct {
	name    string
	connect func(context.Context, clients.Config) (clients.Client, error)
}{
	{"slotmesh with Hedge", clients.SlotmeshHedged},
	{"slotmesh", clients.SlotmeshMethods},
	{"rueidis", clients.Rueidis},
	{"goredis", clients.GoRedis},
}

// measureStalls prints the latency of reads of many keys, while one node after another stalls.
func measureStalls(ctx context.Context, s *settings, w io.Writer) (err error) {
	starting, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cluster, err := realcluster.New(starting, realcluster.Config{Masters: stallShards, Replicas: 1, NodeTimeout: 10 * time.Second})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	fmt.Fprintf(w, "Reads of %d keys from %d shards, while a node stalls for %v every %v.\n\n", stallKeys, stallShards, stallLength, stallEvery)
	fmt.Fprintln(w, "| client | calls | errors | p50 | p99 | max | more requests |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, c := range stallClients {
		client, err := c.connect(ctx, clients.Config{Addrs: cluster.Addrs(), Timeout: s.timeout})
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		columns, err := readThroughStalls(ctx, cluster, client, cmp.Or(s.slice, stallSlice))
		client.Close()
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		figures.PrintRow(w, append([]string{c.name}, columns...))
	}
	return nil
}

// readThroughStalls measures one client for the time d, and returns its columns.
func readThroughStalls(ctx context.Context, cluster *realcluster.Cluster, client clients.Client, d time.Duration) ([]string, error) {
	reads, err := prepareStallReads(ctx, client)
	if err != nil {
		return nil, err
	}
	readAtFixedRate(ctx, reads, d/5)
	requests := func() (all, hedged int64) { return 0, 0 }
	if hedger, ok := client.(clients.Hedger); ok {
		requests = hedger.Requests
	}
	allBefore, hedgedBefore := requests()

	stalling, stop := context.WithCancel(ctx)
	stalled := make(chan error, 1)
	go func() { stalled <- stallInTurn(stalling, cluster) }()
	took, failed := readAtFixedRate(ctx, reads, d)
	stop()
	if err := cmp.Or(<-stalled, ctx.Err()); err != nil {
		return nil, err
	}
	more := "-"
	if all, hedged := requests(); all > 0 {
		copies := hedged - hedgedBefore
		more = fmt.Sprintf("%.1f%%", 100*float64(copies)/float64(all-allBefore-copies))
	}
	return []string{fmt.Sprint(len(took)), fmt.Sprint(failed), formatQuantile(took, 0.5), formatQuantile(took, 0.99), formatQuantile(took, 1), more}, nil
}

// prepareStallReads writes some keys, and returns calls that read random ones of them. Each client gets the same calls.
func prepareStallReads(ctx context.Context, client clients.Client) (reads []clients.ReadCall, _ error) {
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("bench:item:", i)
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		reads = append(reads, client.PrepareReads(slices.Clone(keys[:stallKeys])))
	}
	values := slices.Repeat([]string{strings.Repeat("v", 100)}, len(keys))
	return reads, client.PrepareWrites(keys, values, 0)(ctx)
}

// readAtFixedRate starts each read in its own goroutine, so that a slow one does not hide those that should have begun meanwhile.
func readAtFixedRate(ctx context.Context, reads []clients.ReadCall, d time.Duration) (took []time.Duration, failed int64) {
	took = make([]time.Duration, d/stallReadEvery)
	var failures atomic.Int64
	var running sync.WaitGroup
	begun := time.Now()
	for i := range took {
		if sleep.For(ctx, time.Until(begun.Add(time.Duration(i)*stallReadEvery))) != nil {
			break
		}
		running.Go(func() {
			start := time.Now()
			if reads[i%len(reads)](ctx, func(_, _ string) {}) != nil {
				failures.Add(1)
			}
			took[i] = time.Since(start)
		})
	}
	running.Wait()
	return took, failures.Load()
}

// stallInTurn stops the process of one node after the other for a moment, until ctx ends.
func stallInTurn(ctx context.Context, cluster *realcluster.Cluster) error {
	addrs := cluster.Addrs()
	for i := 0; ctx.Err() == nil; i++ {
		addr := addrs[i%len(addrs)]
		if err := cluster.Pause(addr); err != nil {
			return err
		}
		time.Sleep(stallLength)
		if err := cluster.Resume(addr); err != nil {
			return err
		}
		_ = sleep.For(ctx, stallEvery-stallLength) // the loop looks at ctx
	}
	return nil
}
