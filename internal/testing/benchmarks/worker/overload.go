package worker

import (
	"context"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// OverloadDeadline is the time from the arrival of a call until its deadline.
const OverloadDeadline = 250 * time.Millisecond

// Arrivals yields the times of an endless series of calls, each as soon as it is due. It catches up after a delay, so
// a slow process does not lower the rate.
func Arrivals(perSec float64) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for start, n := time.Now(), 0.0; ; n++ {
			due := start.Add(time.Duration(n * float64(time.Second) / perSec))
			time.Sleep(time.Until(due))
			if !yield(due) {
				return
			}
		}
	}
}

func (w *worker) overload(r *OverloadRequest) (Response, error) {
	reads := prepareGivenReads(w.client, r.Cell, r.Keys)
	if r.PerSec == 0 {
		s, err := measure(slices.Repeat([]caller{reads.closedLoop(r.Cell)}, r.Cell.Callers), r.MeasureRequest)
		return Response{Sample: &s}, err
	}
	w.otherData = NewOtherData()
	s := reads.measureArrivals(r.PerSec, r.MeasureRequest)
	return Response{Sample: &s}, nil
}

func prepareGivenReads(client clients.Client, c Cell, keys [][]string) calls {
	if c.isBatch() {
		return prepareReadsOf(client, c, keys)
	}
	return prepareGets(client, c, slices.Concat(keys...))
}

// measureArrivals starts calls at a fixed rate, and counts those that succeed in time. It does not wait for the last
// calls, because a client that ignores deadlines may need minutes for them.
func (p calls) measureArrivals(perSec float64, r MeasureRequest) Sample {
	m := &meter{MeasureRequest: r, counters: make([]counter, 1)}
	inTime := &m.counters[0]
	inTime.meter = m
	var before snapshot
	var late atomic.Int64
	var lag time.Duration
	start, next := time.Now(), 0
	for due := range Arrivals(perSec) {
		if m.counting.Load() && time.Since(before.at) >= r.Window {
			break
		}
		if !m.counting.Load() && time.Since(start) >= r.Ramp {
			before = m.snapshot()
			late.Store(0)
			m.counting.Store(true)
		}
		lag = max(lag, time.Since(due))
		go p.arrive(next%p.n, due, inTime, &late)
		next++
	}
	s := m.sample(before, m.snapshot())
	m.counting.Store(false)
	s.Lag, s.LatePerSec = lag, float64(late.Load())/s.Elapsed.Seconds()
	s.P50, s.P99 = m.latency.quantile(0.50), m.latency.quantile(0.99)
	return s
}

// arrive makes call number i, and counts it if it succeeds.
func (p calls) arrive(i int, due time.Time, inTime *counter, late *atomic.Int64) {
	ctx, cancel := context.WithDeadline(context.Background(), due.Add(OverloadDeadline))
	defer cancel()
	if p.do(ctx, i) != nil {
		return
	}
	if took := time.Since(due); took <= OverloadDeadline {
		inTime.addCall()
		inTime.addLatency(took)
	} else {
		late.Add(1)
	}
}
