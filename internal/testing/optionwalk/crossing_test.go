//go:build integration

package optionwalk

import (
	"flag"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

var selectedCells = flag.String("cells", "", "a regular expression for the cells of TestCrossing, whose names are deployment/event/option/call/pace")

// stagings is how often a cell must lose in a row. Most cells have no flaw, so go-redis runs only from the second staging on.
const stagings = 6

func TestCrossing(t *testing.T) {
	integration.RequireSoak(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU()))
	defer debug.SetGCPercent(debug.SetGCPercent(200))
	version, selected := realcluster.ServerVersion(t), regexp.MustCompile(*selectedCells)
	cells := slices.DeleteFunc(allCells(), func(c cell) bool {
		isTooOld := c.event.since != nil && !slices.ContainsFunc(c.event.since, func(v realcluster.Version) bool { return version.AtLeast(v) })
		return isTooOld || !selected.MatchString(c.String())
	})
	if len(cells) == 0 {
		t.Fatalf("no cell matches %q", selected)
	}

	x := &crossing{t: t, start: realServers(realcluster.NewTLS(t, "localhost")), records: make(map[cell]*record)}
	begun, suspects := time.Now(), cells
	for round := 0; round < stagings && len(suspects) > 0; round++ {
		x.stageAll(suspects, round > 0)
		before := len(suspects)
		suspects = slices.DeleteFunc(slices.Clone(suspects), func(c cell) bool { return !x.records[c].isSuspect() })
		t.Logf("staging %d: %d of %d cells are suspect after %v", round+1, len(suspects), before, time.Since(begun).Round(second))
	}
	x.report(cells)
	t.Logf("%v: %d cells in %v", version, len(cells), time.Since(begun).Round(second))
}

// A crossing stages cells on real servers, and keeps their records.
type crossing struct {
	t     *testing.T
	start siteStarter

	mu      sync.Mutex
	records map[cell]*record
}

// A record sums up the stagings of a cell.
type record struct {
	stagings, losses, untrue int
	hasWrongWrite            bool
	accepted                 []*acceptedLoss
	lastLoss                 string
}

// isSuspect reports whether the cell needs another staging. An untrue result is never forgiven because the next one is true.
func (r *record) isSuspect() bool { return !r.fails() && (r.untrue > 0 || r.losses == r.stagings) }

// fails allows for one untrue result, because a starved server can look dead to its peers or to PreferMaster. Nothing
// excuses a wrong write, and its race seldom comes twice.
func (r *record) fails() bool { return r.hasWrongWrite || r.untrue > 1 || r.losses == stagings }

// The stagings that run together share the cores. A staging weighs as much as its workers, and its servers as much as 150 more.
const weightOfCore, weightOfServers = 2000, 150

func (x *crossing) stageAll(cells []cell, withControl bool) {
	workersOfCell := 1
	if withControl {
		workersOfCell = 2
	}
	total := int64(weightOfCore * min(runtime.NumCPU(), 2)) // more would need too many open files
	capacity := semaphore.NewWeighted(total)
	var running sync.WaitGroup
	defer running.Wait()
	groups := bySite(cells, maxCellsOfSite/workersOfCell)
	for i, group := range groups {
		weight := int64(weightOfServers + workersOfCell*len(group))
		switch {
		case group[0].call.slowness == spins:
			weight *= 4
		case group[0].event.movesSlot: // a move takes many steps, and on a busy machine each waits for its turn among all workers
			weight = min(2*weight, total)
		}
		if err := capacity.Acquire(x.t.Context(), weight); err != nil {
			x.t.Fatal(err)
		}
		if i%50 == 49 {
			x.t.Logf("group %d of %d begins: %s", i+1, len(groups), group[0].siteKey())
		}
		running.Go(func() {
			defer capacity.Release(weight)
			x.stageGroup(group, withControl)
		})
	}
}

func (x *crossing) stageGroup(cells []cell, withControl bool) {
	ours, theirs, err := stage(x.t.Context(), x.start, cells, withControl)
	for tries := 1; err != nil && tries < 3; tries++ {
		x.t.Logf("%s could not be staged: %v", cells[0].siteKey(), err)
		ours, theirs, err = stage(x.t.Context(), x.start, cells, withControl)
	}
	if err != nil {
		x.t.Errorf("%s cannot be staged: %v", cells[0].siteKey(), err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range cells {
		if x.records[c] == nil {
			x.records[c] = new(record)
		}
		x.records[c].add(ours[c], theirs[c])
	}
}

func (r *record) add(ours, theirs score) {
	r.stagings++
	r.accepted = append(r.accepted, ours.accepted...)
	r.hasWrongWrite = r.hasWrongWrite || ours.flaws[wrongWrite] > 0
	if ours.isUntrue() {
		r.untrue++
	}
	if ours.losesTo(theirs) && (ours.isUntrue() || r.untrue == 0) {
		r.losses++
		r.lastLoss = fmt.Sprintf("\n\tslotmesh: %v\n\tgo-redis: %v", ours, theirs)
	}
}

func (x *crossing) report(cells []cell) {
	accepted := make(map[*acceptedLoss]int)
	for _, c := range cells {
		switch r := x.records[c]; {
		case r.fails():
			x.t.Errorf("%v has lost in %d of %d stagings: %s", c, r.losses, r.stagings, r.lastLoss)
		case r.untrue > 0 || r.losses > stagings/2:
			x.t.Logf("%v has lost in only %d of %d stagings: %s", c, r.losses, r.stagings, r.lastLoss)
		}
		for _, loss := range acceptedLosses {
			if slices.Contains(x.records[c].accepted, loss) {
				accepted[loss]++
			}
		}
	}
	var lines []string
	for _, loss := range acceptedLosses {
		lines = append(lines, fmt.Sprintf("%6d %s: %s", accepted[loss], loss.page, loss.sentence))
	}
	x.t.Logf("cells with an accepted loss:\n%s", strings.Join(lines, "\n"))
}
