//go:build integration

package optionwalk

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"
)

// A staging lets one event happen to the workers of many cells.
type staging struct {
	*site
	event *event

	mu      sync.Mutex
	closers []func()
}

const (
	// restOfEachWorker keeps the load of a staging near 4,000 calls per second, which one core can make and serve.
	restOfEachWorker = 250 * time.Microsecond
	shortestPause    = 50 * ms

	// A worker has recovered if a call that begins after the event succeeds within this time.
	recoveryLimit = 12 * second
)

// stage runs cells that have the same siteKey, with slotmesh and possibly with go-redis. An error is one of the staging itself.
func stage(ctx context.Context, start siteStarter, cells []cell, withControl bool) (ours, theirs map[cell]score, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	s := &staging{site: &site{ctx: ctx, deployment: cells[0].deployment}, event: cells[0].event}
	if err := start(s.site, cells[0]); err != nil {
		return nil, nil, err
	}
	defer s.close()
	s.fill(cells[0])
	if s.event.prepare != nil {
		s.event.prepare(s.site)
	}
	s.hire(cells, false)
	if withControl {
		s.hire(cells, true)
	}
	s.awaitReplicas()
	s.eachWorker((*worker).warmUp)
	s.run(cells[0].call.slowness)
	s.eachWorker((*worker).audit)

	ours, theirs = make(map[cell]score), make(map[cell]score)
	for _, w := range s.workers {
		if w.control {
			theirs[w.cell] = w.score
		} else {
			ours[w.cell] = w.score
		}
	}
	return ours, theirs, s.failure()
}

// hire adds a worker for each cell. Those with the same option and pace share a client, unless they are idle: there, only the
// first call after the event meets what the event has left.
func (s *staging) hire(cells []cell, control bool) {
	clients := make(map[cell]func() redis.UniversalClient)
	for _, c := range cells {
		sharing := c
		if c.pace != idle {
			sharing.call = nil
		}
		if clients[sharing] == nil {
			clients[sharing] = sync.OnceValue(func() redis.UniversalClient {
				client, end := s.connect(c.option, control)
				s.mu.Lock()
				defer s.mu.Unlock()
				s.closers = append(s.closers, end)
				return client
			})
		}
		setup, _ := c.option.setupOn(c.deployment, control)
		w := &worker{
			cell: c, control: control, site: s.site, client: clients[sharing], helper: s.helpers[setup.get("DB")],
			key: fmt.Sprint(near, len(s.workers)),
		}
		s.workers = append(s.workers, w)
		if c.call.prepare != nil {
			s.must(c.call.prepare(w))
		}
	}
}

func (s *staging) eachWorker(do func(*worker)) {
	var all errgroup.Group
	all.SetLimit(50)
	for _, w := range s.workers {
		all.Go(func() error {
			if s.failure() == nil {
				do(w)
			}
			return nil
		})
	}
	_ = all.Wait()
}

// warmUp gives the client its connections. A call that never works shows later.
func (w *worker) warmUp() {
	for tries := 0; w.pace != starting && tries < 3 && !w.attempt(); tries++ {
		w.rest()
	}
}

// run lets the event happen while the workers make their calls, and returns when they have recovered or given up.
func (s *staging) run(slow slowness) {
	begun, over := make(chan struct{}), make(chan struct{})
	var working sync.WaitGroup
	pause := max(shortestPause, time.Duration(len(s.workers))*restOfEachWorker)
	if slow == silenced {
		defer s.silence(outage)()
		time.Sleep(shortestPause) // the servers have fallen silent
	}
	for _, w := range s.workers {
		w.counts, w.pause = true, pause
		working.Go(func() { w.work(begun, over) })
	}
	time.Sleep(pause)
	close(begun)
	s.event.happen(s.site)
	close(over)

	giveUp := time.AfterFunc(2*recoveryLimit, s.closeClients) // ends the calls that have no limit
	defer giveUp.Stop()
	working.Wait()
	s.closeClients()
}

func (w *worker) work(begun, over <-chan struct{}) {
	switch w.pace {
	case starting:
		<-begun
	case idle:
		<-over
	}
	if w.call.slowness == quick {
		time.Sleep(rand.N(w.pause))
	}
	var end time.Time
	for successes := 0; successes < 2; { // the second call may take another connection
		if end.IsZero() && isClosed(over) {
			end = time.Now().Add(recoveryLimit)
		}
		ok := w.attempt()
		switch {
		case end.IsZero():
		case ok:
			successes++
		case time.Now().After(end):
			if successes == 0 {
				w.note(noRecovery, fmt.Errorf("no call has succeeded after the event; the last: %s", w.score.last))
			}
			successes = 2
		}
		if !ok || !w.call.waits {
			w.rest()
		}
	}
	if w.subscription != nil {
		_ = w.subscription.Close()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (s *staging) closeClients() {
	s.mu.Lock()
	closers := s.closers
	s.closers = nil
	s.mu.Unlock()
	var all sync.WaitGroup
	for _, end := range closers {
		all.Go(end)
	}
	all.Wait()
}
