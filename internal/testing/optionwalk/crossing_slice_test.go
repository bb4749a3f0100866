//go:build integration

package optionwalk

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// The slice has events that embedded nodes can stage, and in which only accepted losses may occur. So it needs no control, and runs
// in virtual time.
func isInSlice(c cell) bool {
	pauses := c.call.slowness == silenced || c.event == replicaHangs
	switch {
	case c.overTLS(), c.call.costly, c.call.slowness == spins, c.pace == idle: // these need sockets, or take long
		return false
	case pauses && c.deployment == sentinel: // an embedded Sentinel drops a paused server at once
		return false
	case pauses && c.option == withShortReadTimeout:
		return false
	case c.call.slowness == silenced:
		return c.event == noEvent
	}
	return slices.Contains(integration.Size([]*event{slotMoves}, []*event{slotMoves, scriptsFlushed, replicaHangs}), c.event)
}

func TestSliceOfTheCrossing(t *testing.T) {
	integration.RequireEmbedded(t)
	cells := slices.DeleteFunc(allCells(), func(c cell) bool { return !isInSlice(c) })
	for _, group := range bySite(cells, maxCellsOfSite) {
		t.Run(group[0].siteKey(), func(t *testing.T) {
			for c, score := range stageInVirtualTime(t, group) {
				if score.losesTo(flawless) {
					t.Errorf("%v: %v", c, score)
				}
			}
		})
	}
}

func stageInVirtualTime(t *testing.T, cells []cell) (ours map[cell]score) {
	runtime.GC() // see run
	runtime.GC()
	testseed.Jitter(t, 1)
	synctest.Test(t, func(t *testing.T) {
		var err error
		ours, _, err = stage(t.Context(), embeddedServers, cells, false)
		time.Sleep(time.Minute) // some goroutines sleep beyond Close, and a bubble must not end before them
		require.NoError(t, err)
	})
	return ours
}
