//go:build integration

package sharding_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	clientCount  = 2
	workerCount  = 8  // number of workers for each client; they share one connection to each node
	writtenKeys  = 5  // number of keys in each slot that are written together
	slotsAtATime = 16 // number of slots that move at the same time

	// maxRedirects limits the average number of MOVED redirects that one client follows per slot move. The average
	// covers only the moves that the client noticed.
	//
	// Ideally, a move causes one redirect, which corrects the slot map. In practice the average is 1.2 to 1.7, because
	// commands that are already in flight for the slot are redirected too. There are few such commands, because the
	// client's 8 workers seldom use the same slot at the same time.
	//
	// The limit detects a slow correction: if the client corrected its map 20 ms late, the average would be 6.
	maxRedirects = 2.5
)

// Slots move to another master and back, while callers read and write. In a soak run, all slots move. No call
// may fail, no write may be lost or run twice, and a client follows about one redirect for each move.
func TestReshardingCostsNoError(t *testing.T) {
	slots := 384 // each worker must own at least 20 slots, because one call writes to 20 slots
	if integration.Soak() {
		slots = hashtag.Slots
	}
	harness.Real(t, func(c *harness.Cluster) { testResharding(c, slots) })
}

func testResharding(c *harness.Cluster, slots int) {
	t := c.T
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	r := newResharding(c, slots)
	clients := r.connect(c)
	require.NoError(t, r.fill(ctx, clients[0].workers[0].client))
	all := r.shifts(clients[0].workers[0].client.SlotMap())

	began := time.Now()
	require.NoError(t, r.under(ctx, clients, func(ctx context.Context) error { return r.thereAndBack(ctx, all) }))
	t.Logf("%d slots there and back in %v", slots, time.Since(began).Round(time.Millisecond))
	for _, h := range clients {
		require.NoError(t, h.workers[0].settled(ctx))
	}
	r.report(t, clients)
}

// connect connects the clients, and assigns each slot to a worker.
func (r *resharding) connect(c *harness.Cluster) (clients []*redirects) {
	seed := testseed.First(c.T)
	var workers []*worker
	for range clientCount {
		h := &redirects{r: r, to: make(map[hop]int), known: make(map[hop][]int64)}
		client := c.Connect(c.Direct, func(o *slotmesh.Options) {
			o.RefreshInterval = 0
			o.Trace = &routing.Trace{Redirect: h.redirect, MapChanged: h.mapChanged}
		})
		for range workerCount {
			random := rand.New(rand.NewPCG(seed, uint64(len(workers))))
			w := &worker{resharding: r, client: client, random: random, made: make(map[string]int)}
			h.workers, workers = append(h.workers, w), append(workers, w)
		}
		clients = append(clients, h)
	}
	for i, s := range r.slots {
		s.owner = workers[i%len(workers)]
		s.owner.own = append(s.owner.own, s)
	}
	return clients
}

// under runs f while the workers make calls. The first error stops f and all workers.
func (r *resharding) under(ctx context.Context, clients []*redirects, f func(context.Context) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var working sync.WaitGroup
	for _, h := range clients {
		for _, w := range h.workers {
			working.Go(func() {
				if err := w.work(ctx); err != nil {
					fail(err)
				}
			})
		}
	}
	if err := f(ctx); err != nil {
		fail(err)
	}
	r.stop.Store(true)
	working.Wait()
	return context.Cause(ctx)
}

// report logs the counters, and checks them.
func (r *resharding) report(t *testing.T, clients []*redirects) {
	made := make(map[string]int)
	for i, h := range clients {
		for _, w := range h.workers {
			for kind, n := range w.made {
				made[kind] += n
			}
		}
		moves := 2 * len(r.slots)
		mean, byNumber := h.perMove()
		stats := h.workers[0].client.Stats()
		t.Logf("client %d: %.2f MOVED per move, %.2f for each of the %d of %d that it noticed, moves by number: %v; %d late, %d wrong, %d undone; %+v",
			i+1, float64(stats.Moved)/float64(moves), mean, len(h.to), moves, byNumber, h.late, h.wrong, h.undone, stats)
		require.Greater(t, len(h.to), moves/2, "refreshes do not hide the moves")
		require.Positive(t, stats.Asked)
		require.Less(t, mean, maxRedirects)
		require.Zero(t, h.late, "a MOVED corrects the map at once")
		require.Zero(t, h.wrong)
		require.Zero(t, h.undone, "the map does not go backwards")
	}
	t.Logf("%d calls: %v", r.calls.Load(), made)
	require.Len(t, made, len(workerCalls))
}
