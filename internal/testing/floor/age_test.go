//go:build integration

package floor

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestOldClientIsAsGoodAsANewOne(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, c := range cellsForAge(testseed.First(t)) {
		t.Run(c.name(), func(t *testing.T) {
			testseed.Jitter(t, c.seed)
			c.afterwards = func(r *rig) {
				for range 60 { // ten minutes
					r.start(r.request)
					time.Sleep(10 * time.Second)
				}
				r.running.Wait()
				if c.event == slowMinutes {
					r.compareWithNewClient(r.readWhileMasterHangs)
				} else {
					r.compareWithNewClient(r.runBursts)
				}
			}
			measure(t, c, ours)
		})
	}
}

// Such calls always wait in the client, as in an overload.
func TestCallsThatCannotSucceedDoNotHideALongerRoundTrip(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	measure(t, cell{
		call: get, event: longerTrip, callers: ownPace, deployment: plain, classes: []time.Duration{100 * ms, 5 * time.Second},
		seed: 1, rate: 100, roundTrip: ms, longTrip: 200 * ms, lasts: 6*time.Minute + 10*time.Second,
		afterwards: func(r *rig) { r.rate = 300; r.compareWithNewClient(r.runBursts) },
	}, ours)
}

// cellsForAge has each event at least once. Without the race detector, it adds each call at a longer round trip. The soak has all cells.
func cellsForAge(seed uint64) []cell {
	slow := cell{
		title: "eight-slow-minutes", call: get, event: slowMinutes, callers: ownPace, deployment: cluster, classes: []time.Duration{0},
		seed: seed, rate: 100, roundTrip: ms, longTrip: 400 * ms, lasts: 8 * time.Minute,
	}
	seen := make(map[event]bool)
	return slices.DeleteFunc(slices.Concat(drawCells(seed), fixedCells(seed), []cell{slow}), func(c cell) bool {
		wanted := !seen[c.event] || !integration.Race() && c.event == longerTrip || integration.Soak()
		seen[c.event] = true
		return !wanted || c.oneServer
	})
}

func (r *rig) compareWithNewClient(run func() *result) {
	old := run()
	require.NoError(r.t, r.client.Close())
	r.client = r.connect(r.dial)
	fresh := run()
	r.t.Logf("old: %v | new: %v", old, fresh)
	require.Positive(r.t, fresh.total(), fresh.commonError())
	// The margin is a share of all calls, not of the successes: a narrow link serves either client 69 to 75 of 300.
	assert.GreaterOrEqual(r.t, float64(old.total()), float64(fresh.total())-0.03*float64(fresh.calls[0]), old.commonError())
}

// runBursts makes bursts with tight deadlines, because these depend most on what a client has learned. The first one only opens
// the connections.
func (r *rig) runBursts() *result {
	size := min(300, int(r.rate))
	tight := (2*r.call.roundTrips()+1)*time.Duration(r.currentTrip.Load()) + 2*time.Duration(size)*r.costOfCall()
	if r.transport == tls && (r.call == watch || r.call == pop || r.call == pipeline) { // chance decides how many connections they must open again
		tight += time.Duration(size) * handshakeCost
	}
	for _, deadline := range []time.Duration{time.Minute, tight} {
		r.classes, r.result = []time.Duration{deadline}, newResult(1)
		for range size {
			r.start(r.request)
		}
		r.running.Wait()
		time.Sleep(2 * time.Second)
	}
	return r.result
}

// readWhileMasterHangs makes reads that fail until the client notices the hang, and turns to the replica.
func (r *rig) readWhileMasterHangs() *result {
	read := func() error {
		ctx, cancel := context.WithTimeout(slotmesh.WithReadFrom(r.t.Context(), slotmesh.PreferMaster), 200*ms)
		defer cancel()
		return r.client.Get(ctx, tags[0]+source).Err()
	}
	require.NoError(r.t, read())
	require.NoError(r.t, r.servers.Pause(r.first))
	reads := newResult(1)
	for range 300 {
		r.running.Go(func() {
			begun := time.Now()
			err := read()
			reads.add(0, time.Since(begun), err)
		})
		time.Sleep(10 * ms)
	}
	r.running.Wait()
	require.NoError(r.t, r.servers.Resume(r.first))
	return reads
}
