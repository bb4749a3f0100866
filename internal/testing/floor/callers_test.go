//go:build integration

package floor

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

type callers string

const (
	ownPace  callers = "own-pace" // each request has its own goroutine, as in an HTTP server
	inGroups callers = "groups"   // the same, but many requests arrive at once
	inLoop   callers = "loop"     // a fixed number of goroutines, which do other work between their calls
)

const groupInterval = 200 * ms

// arrive makes requests in the background until the given time, at a multiple of the cell's rate. The three clients of
// a cell get the same random times.
func (r *rig) arrive(multiple int, end time.Time, request func(id int)) {
	perSecond := r.rate * float64(multiple)
	random := rand.New(rand.NewPCG(r.seed, uint64(time.Until(end))))
	switch r.callers {
	case ownPace:
		r.running.Go(func() {
			for time.Now().Before(end) {
				r.start(request)
				time.Sleep(time.Duration(random.ExpFloat64() / perSecond * float64(time.Second)))
			}
		})
	case inGroups:
		r.running.Go(func() {
			time.Sleep(time.Duration(random.Int64N(int64(groupInterval))))
			for due := 0.0; time.Now().Before(end); time.Sleep(groupInterval) {
				for due += perSecond * groupInterval.Seconds(); due >= 1; due-- {
					r.start(request)
				}
			}
		})
	case inLoop:
		for caller := range r.loops * multiple {
			own := rand.New(rand.NewPCG(random.Uint64(), 0))
			r.running.Go(func() { r.loop(caller, own, end, request) })
		}
	}
}

// loop is one caller, who has one deadline and uses the shards in turn.
func (r *rig) loop(caller int, random *rand.Rand, end time.Time, request func(id int)) {
	// If the work always took the same time, the callers would stay in step after a pause. A millisecond would then decide
	// whether all of them make one more call before the end.
	work := time.Duration(float64(r.loops) / r.rate * float64(time.Second))
	time.Sleep(time.Duration(random.Int64N(int64(work))))
	for turn := caller; time.Now().Before(end); turn++ {
		request(r.newID(turn%shards, caller%len(r.classes)))
		time.Sleep(work/2 + time.Duration(random.Int64N(int64(work))))
	}
}

// start makes a request in a new goroutine.
func (r *rig) start(request func(id int)) {
	turn := int(r.started.Add(1))
	id := r.newID(turn%shards, turn%len(r.classes))
	r.running.Go(func() { request(id) })
}

// newID returns a new number for a request, from which its shard and its class follow.
func (r *rig) newID(shard, class int) int {
	return (int(r.lastID.Add(1))*len(r.classes)+class)*shards + shard
}

func (r *rig) classOf(id int) int { return id / shards % len(r.classes) }

func (r *rig) contextFor(id int) (context.Context, context.CancelFunc) {
	if deadline := r.classes[r.classOf(id)]; deadline > 0 {
		return context.WithTimeout(context.Background(), deadline)
	}
	return context.Background(), func() {}
}

// request makes one call, and records its result.
func (r *rig) request(id int) {
	ctx, cancel := r.contextFor(id)
	defer cancel()
	begun := time.Now()
	err := r.call.run(ctx, r.client, id)
	if h := r.handicap; !r.isControl() {
		time.Sleep(h.delay)
		if h.failEvery > 0 && r.handicapped.Add(1)%int64(h.failEvery) == 0 {
			err = errHandicap
		}
	}
	if err != nil && r.fallback > 0 && sleep.For(ctx, r.fallback) == nil {
		err = nil
	}
	if begun.Before(r.firstCounted) {
		return
	}
	took, class := time.Since(begun), r.classOf(id)
	late := r.classes[class] > 0 && took > r.classes[class]
	switch {
	case err != nil:
	case late:
		err = errLate
	case r.isControl() && r.unanswered.has(id):
		err = errSentTwice
	}
	r.result.add(class, took, err)
}

// cancelledRequest makes a call whose caller leaves at about the time of the reply. Its result does not count, but it
// may harm the other calls.
func (r *rig) cancelledRequest(id int) {
	ctx, stop := r.contextFor(id)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	time.AfterFunc(r.call.roundTrips()*r.roundTrip*time.Duration(1+id%7)/5, cancel)
	_ = r.call.run(ctx, r.client, id)
}
