//go:build integration

package floor

import (
	"cmp"
	"runtime"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestFloor(t *testing.T) {
	logging.Disable() // go-redis logs each failed dial

	// With one CPU, virtual time is cheaper, and the figures do not depend on the machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	for _, c := range selectCells(testseed.First(t)) {
		pools := []int{0}
		if c.avoidsABug() {
			pools = []int{20, 100}
		}
		for _, c.ourPool = range pools {
			t.Run(c.name(), func(t *testing.T) { testCell(t, c) })
		}
	}
}

// CI runs every third cell, and the soak all.
func TestFloorWithoutSharing(t *testing.T) {
	logging.Disable()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for i, c := range drawCells(testseed.First(t)) {
		c.unshared, c.ourPool = true, []int{20, 100}[i%2]
		if integration.Soak() || i%3 == 0 {
			t.Run(c.name(), func(t *testing.T) { testCell(t, c) })
		}
	}
}

func selectCells(seed uint64) (cells []cell) {
	drawn, fixed := drawCells(seed), fixedCells(seed)
	if !integration.Race() {
		return append(drawn, fixed...)
	}
	for i := 0; i < len(drawn); i += len(drawnEvents) + 1 { // takes each call with another event
		cells = append(cells, drawn[i])
	}
	return append(cells, fixed[:2]...)
}

func testCell(t *testing.T, c cell) {
	first := allCells.add(t, c, compare(t, c))
	for _, l := range confirm(first, func() []loss { return allCells.unknown(t, c, compare(t, c)) }) {
		t.Errorf("lost in %s, by %.2f: %s", l.rule, l.by, l.text)
	}
}

// compare runs a cell with each client, and returns the losses.
func compare(t *testing.T, c cell) []loss {
	testseed.Jitter(t, c.seed)
	our, small := measure(t, c, ours), measure(t, c, cmp.Or(c.ourPool, 20))
	large := small
	if c.ourPool == 0 {
		large = measure(t, c, 100)
	}
	t.Logf("%s | ours %v | smaller pool: %v | larger pool: %v | %s", c.magnitudes(), our, small, large, our.commonError())
	if small.total()+large.total() == 0 {
		t.Logf("the cell counts for nothing, because no call of go-redis succeeds: %s", large.commonError())
		return nil
	}
	return judge(c, our, small, large)
}

func TestEachHandicapLosesAHealthyCell(t *testing.T) {
	for want, h := range map[rule]handicap{latency: {delay: 20 * ms}, failures: {failEvery: 50}} {
		c := cell{
			call: get, event: nothing, callers: ownPace, deadlines: ample, deployment: cluster, classes: []time.Duration{5 * time.Second},
			seed: 1, rate: 400, roundTrip: 2 * ms, lasts: time.Second, handicap: h,
		}
		losses := new(tally).unknown(t, c, compare(t, c))
		require.Len(t, losses, 1)
		require.Equal(t, want, losses[0].rule)
	}
}
