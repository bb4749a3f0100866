package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// queryTime is how long the database takes for a query, whatever the number of rows.
const queryTime = time.Millisecond

// pages is the workload of the cells "typed" and "load".
type pages struct {
	reader            clients.PageReader
	requests, queries atomic.Int64
}

// preparePages connects a client for pages, and puts c.MaxKeys products into the cache. A miss is an ID that no call
// has asked for, so the hit rate stays the same.
func preparePages(open *OpenRequest, c Cell) (*pages, []caller, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	p := new(pages)
	var err error
	p.reader, err = clients.NewPageReader(ctx, open.Client, c.Command == "load", clients.PageOptions{
		Config: open.Config, Prefix: fmt.Sprintf("bench:product:%d:", os.Getpid()), LocalCache: c.LocalCache, Query: p.query,
	})
	cached := make([]int, c.MaxKeys)
	for i := range cached {
		cached[i] = i
	}
	for range 2 { // the second read fills the local caches
		for ids := range slices.Chunk(cached, 500) {
			if err == nil {
				err = p.reader.Fill(ctx, ids)
			}
		}
	}
	var misses atomic.Int64
	requests := calls{1, func(ctx context.Context, _ int) error {
		ids, first := make([]int, c.Keys), rand.IntN(c.MaxKeys)
		for i := range ids {
			if ids[i] = (first + i) % c.MaxKeys; rand.IntN(100) >= c.HitPercent {
				ids[i] = c.MaxKeys + int(misses.Add(1))
			}
		}
		page, err := p.reader.Read(ctx, ids)
		if err == nil && !slices.EqualFunc(page, ids, func(p clients.Product, id int) bool { return p.ID == id && len(p.Tags) > 0 }) {
			err = fmt.Errorf("wrong products for the IDs %v", ids)
		}
		p.requests.Add(1)
		return err
	}}
	return p, slices.Repeat([]caller{requests.withOwnContext().closedLoop(c)}, c.Callers), err
}

func (p *pages) query(ids []int) map[int]clients.Product {
	p.queries.Add(1)
	time.Sleep(queryTime)
	rows := make(map[int]clients.Product, len(ids))
	for _, id := range ids {
		rows[id] = clients.ProductOf(id)
	}
	return rows
}

// count starts to count. The returned function stores in a sample what each request has caused since then.
func (p *pages) count() (finish func(*Sample)) {
	p.requests.Store(0)
	p.queries.Store(0)
	before := p.reader.RoundTrips()
	return func(s *Sample) {
		requests := float64(max(1, p.requests.Load()))
		s.Queries, s.RoundTrips = float64(p.queries.Load())/requests, float64(p.reader.RoundTrips()-before)/requests
	}
}
