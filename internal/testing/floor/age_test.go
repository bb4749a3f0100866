package floor

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
				r.compareWithNewClient()
			}
			measure(t, c, ours)
		})
	}
}

// Such calls always wait in the client, as in an overload.
func TestCallsThatCannotSucceedDoNotHideALongerRoundTrip(t *testing.T) {
	integration.Require(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	measure(t, cell{
		call: get, event: longerTrip, callers: ownPace, deployment: plain, classes: []time.Duration{100 * ms, 5 * time.Second},
		seed: 1, rate: 100, roundTrip: ms, longTrip: 200 * ms, lasts: 6*time.Minute + 10*time.Second,
		afterwards: func(r *rig) { r.rate = 300; r.compareWithNewClient() },
	}, ours)
}

// cellsForAge has each event at least once. The tier of CI adds each call at a longer round trip, and the soak all other cells.
func cellsForAge(seed uint64) []cell {
	seen := make(map[event]bool)
	return slices.DeleteFunc(append(drawCells(seed), fixedCells(seed)...), func(c cell) bool {
		wanted := !seen[c.event] || integration.Enabled() && c.event == longerTrip || integration.Soak()
		seen[c.event] = true
		return !wanted || c.oneServer
	})
}

func (r *rig) compareWithNewClient() {
	old := r.runBursts()
	require.NoError(r.t, r.client.Close())
	r.client = r.connect(r.dial)
	fresh := r.runBursts()
	r.t.Logf("old: %v | new: %v", old, fresh)
	require.Positive(r.t, fresh.total(), fresh.commonError())
	assert.GreaterOrEqual(r.t, float64(old.total()), 0.97*float64(fresh.total()), old.commonError())
}

// runBursts makes bursts with tight deadlines, because these depend most on what a client has learned. The first one only opens
// the connections.
func (r *rig) runBursts() *result {
	size := min(300, int(r.rate))
	tight := (2*r.call.roundTrips()+1)*time.Duration(r.currentTrip.Load()) + 2*time.Duration(size)*r.costOfCall()
	if r.transport == tls && (r.call == watch || r.call == pop) { // chance decides how many connections they must open again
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
