//go:build integration

package harness

import (
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// NeedMemory skips the test if less than the given number of bytes is available. It does nothing if
// the available memory is unknown.
func NeedMemory(t *testing.T, bytes uint64) {
	t.Helper()
	info, err := os.ReadFile("/proc/meminfo") // exists only on Linux
	available := regexp.MustCompile(`MemAvailable: +(\d+) kB`).FindSubmatch(info)
	if err != nil || available == nil {
		return
	}
	if kb, _ := strconv.ParseUint(string(available[1]), 10, 64); kb<<10 < bytes {
		t.Skipf("it takes %d MB of memory, %d MB are available: run it where there is more, or without the tag soak at a smaller size", bytes>>20, kb>>10)
	}
}

// Footprint describes the resources that this process uses.
type Footprint struct {
	Goroutines, Files int
	Heap              uint64
}

// MeasureFootprint runs the garbage collector and returns the current Footprint.
func MeasureFootprint() Footprint {
	for range 2 {
		runtime.GC()
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	open, _ := os.ReadDir("/proc/self/fd") // exists only on Linux
	return Footprint{runtime.NumGoroutine(), len(open), stats.HeapAlloc}
}

// heapSlack is the number of bytes by which the heap may grow before the test reports a leak. The
// measured heap size may include garbage that is not freed yet.
const heapSlack = 4 << 20

// RequireNoMore checks that the resource usage of the process soon falls to the level in `before`, or lower.
func RequireNoMore(t *testing.T, before Footprint) {
	t.Helper()
	requireFootprint(t, before, func(now Footprint) bool {
		now.Goroutines-- // do not count the goroutine that measures
		return now.Goroutines <= before.Goroutines && now.Files <= before.Files && now.Heap <= before.Heap+heapSlack
	})
}

// RequireNoMoreHeap checks that the heap soon shrinks to its earlier size.
func RequireNoMoreHeap(t *testing.T, before Footprint) {
	t.Helper()
	requireFootprint(t, before, func(now Footprint) bool { return now.Heap <= before.Heap+heapSlack })
}

func requireFootprint(t *testing.T, before Footprint, small func(now Footprint) bool) {
	t.Helper()
	var now Footprint
	require.Eventually(t, func() bool {
		now = MeasureFootprint()
		return small(now)
	}, Timeout/6, 50*time.Millisecond, "before %+v, after %+v: %v", before, &now, lazy(func() string {
		return Started(nil, "slotmesh/")
	}))
	t.Logf("before %+v, after %+v", before, now)
}

// lazy is a text that is computed only when it is printed.
type lazy func() string

func (l lazy) String() string { return l() }

// Goroutines maps the ID of each goroutine to its stack trace.
func Goroutines() map[string]string {
	buf := make([]byte, 1<<22)
	stacks := make(map[string]string)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		id, _, _ := strings.Cut(strings.TrimPrefix(stack, "goroutine "), " ")
		stacks[id] = stack
	}
	return stacks
}

// Started returns the stack traces of new goroutines. It returns only the traces that contain the given text. A
// goroutine is new if it is missing from `before`, which is an earlier result of Goroutines.
func Started(before map[string]string, text string) string {
	var found []string
	for id, stack := range Goroutines() {
		if before[id] == "" && strings.Contains(stack, text) {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}

// RequireGone checks that no goroutine has leaked since the map `before` was taken with Goroutines. New goroutines of
// slotmesh must end within one second. New goroutines of go-redis must end within ten seconds.
func RequireGone(t *testing.T, before map[string]string) {
	t.Helper()
	for text, within := range map[string]time.Duration{
		"slotmesh/routing.": time.Second, "slotmesh/slotmap.": time.Second, "slotmesh/internal/client/topology.": time.Second,
		"slotmesh/internal/client/node.": time.Second, "go-redis": Timeout / 6,
	} {
		require.Eventually(t, func() bool { return Started(before, text) == "" }, within, pollEvery,
			"goroutines that stay:\n%s", lazy(func() string { return Started(before, text) }))
	}
}
