package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

const (
	productIDs   = 2_000
	soldOutEvery = 50 // the table has no row for these IDs
	pageSize     = 24
	baseCents    = 1_000 // a product first costs this plus its ID
	raisedIDs    = 500   // the update changes the IDs up to this one
	raiseCents   = 100
)

// A demo sends requests to a catalog, and disturbs it meanwhile.
type demo struct {
	settings
	out     io.Writer
	cluster *clustertest.Cluster // nil with -addrs
	client  *slotmesh.Client
	db      *slowDB
	catalog *catalog
	raised  atomic.Bool // the update of prices has finished
}

// A step has the requests that start in one second. The next step begins when they have ended.
type step struct {
	text  string
	event func(context.Context) error // happens while the requests run
	slow  bool                        // each query takes 50 ms, and requests give up after a second
}

func (d *demo) steps() []step {
	steps := []step{
		{text: "cold start"}, {},
		{text: fmt.Sprintf("the prices of IDs 1 to %d change", raisedIDs), event: d.raisePrices}, {},
		{text: "the cache is emptied, and queries take 50 ms: at most 80 a second", event: d.emptyCache, slow: true}, {slow: true}, {slow: true},
		{text: "the database is quick again"},
	}
	if d.cluster == nil {
		return steps
	}
	master := d.cluster.Masters()[0]
	replica := d.cluster.Replicas(master)[0]
	return append(steps,
		step{text: "a master dies", event: func(context.Context) error { return d.cluster.Kill(master) }},
		step{text: "queries take 50 ms as well", slow: true}, step{slow: true},
		step{text: "the database is quick, and the replica takes over", event: func(ctx context.Context) error { return d.cluster.Promote(ctx, replica) }},
		step{})
}

func (d *demo) run(ctx context.Context) error {
	fmt.Fprintf(d.out, "Each request reads a page of %d products, out of %d. The database gets %d queries at once.\n\n", pageSize, productIDs, maxQueries)
	fmt.Fprintln(d.out, "second  requests  served  hit rate  queries  IDs queried  without cache")
	for i, s := range d.steps() {
		before, queries := d.client.Stats().Loader, d.db.queries.Load()
		served, err := d.oneSecond(ctx, s)
		if err != nil {
			return err
		}
		now := d.client.Stats().Loader
		hits, misses := now.Hits-before.Hits, now.Misses-before.Misses
		fmt.Fprintf(d.out, "%6d  %8d  %6d  %6.1f %%  %7d  %11d  %13d  %s\n", i+1, d.requests, served, 100*float64(hits)/float64(hits+misses),
			d.db.queries.Load()-queries, now.Loads-before.Loads, now.UncachedLoads-before.UncachedLoads, s.text)
	}
	if d.db.tooMany.Load() {
		return fmt.Errorf("the database got more than %d queries at once", maxQueries)
	}
	return d.checkAll(ctx)
}

// oneSecond starts requests at a steady rate, and waits for them and for the event. It returns how many were served. A
// request may time out only while the database is slow.
func (d *demo) oneSecond(ctx context.Context, s step) (int64, error) {
	delay, timeout := time.Duration(0), 30*time.Second
	if s.slow {
		delay, timeout = d.second/20, d.second
	}
	d.db.delay.Store(int64(delay))
	running, ctx := errgroup.WithContext(ctx)
	if s.event != nil {
		running.Go(func() error { return s.event(ctx) })
	}
	var served atomic.Int64
	start := time.Now()
	for i := 0; i < d.requests && ctx.Err() == nil; i++ {
		running.Go(func() error {
			err := d.request(ctx, timeout)
			if err == nil {
				served.Add(1)
			} else if s.slow && err == errTimeout {
				return nil
			}
			return err
		})
		time.Sleep(time.Until(start.Add(d.second * time.Duration(i+1) / time.Duration(d.requests))))
	}
	err := running.Wait()
	return served.Load(), err
}

var errTimeout = errors.New("a request has timed out")

// request reads a page, and checks that it has no price from before a finished update.
func (d *demo) request(ctx context.Context, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	ids := make([]int, pageSize)
	for i := range ids {
		ids[i] = 1 + rand.IntN(1+rand.IntN(productIDs)) // small IDs are popular
	}
	raised := d.raised.Load()
	page, err := d.catalog.page(ctx, ids)
	for id, p := range page {
		if raised && id <= raisedIDs && p.Cents != baseCents+id+raiseCents {
			return fmt.Errorf("product %d has the outdated price %d", id, p.Cents)
		}
	}
	if err != nil && !time.Now().Before(deadline) {
		return errTimeout
	}
	return err
}

func (d *demo) raisePrices(ctx context.Context) error {
	err := d.catalog.raisePrices(ctx, allIDs()[:raisedIDs], raiseCents)
	d.raised.Store(err == nil)
	return err
}

func (d *demo) emptyCache(ctx context.Context) error {
	return d.catalog.products.Invalidate(ctx, allIDs()...)
}

func (d *demo) checkAll(ctx context.Context) error {
	products := 0
	for ids := range slices.Chunk(allIDs(), 200) {
		served, err := d.catalog.page(ctx, ids)
		if err != nil {
			return err
		}
		stored, err := d.catalog.query(ctx, ids)
		if err != nil {
			return err
		}
		if !maps.Equal(served, stored) {
			return fmt.Errorf("the IDs %d to %d differ between the cache and the database", ids[0], ids[len(ids)-1])
		}
		products += len(stored)
	}
	fmt.Fprintf(d.out, "\nNo request failed while the database was quick. All %d products and %d absent IDs agree with the database.\n", products, productIDs-products)
	return nil
}

func allIDs() []int {
	ids := make([]int, productIDs)
	for i := range ids {
		ids[i] = i + 1
	}
	return ids
}
