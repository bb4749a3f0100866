// Package testseed gives random tests their seeds.
//
// By default, every run uses the same seeds. With new seeds, a test could hit a rare old bug, and fail for a change
// that has nothing to do with that bug.
//
// To search for such bugs with new seeds, set SLOTMESH_SEED=random, or run the soak. To repeat the run with seed
// 123, set SLOTMESH_SEED=123. Goroutine scheduling can still differ between runs.
package testseed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

const variable = "SLOTMESH_SEED"

// First logs and returns the seed for a test. A test with several rounds uses it for the first round.
func First(tb testing.TB) uint64 {
	tb.Helper()
	seed := uint64(1)
	switch text := os.Getenv(variable); {
	case Repeats():
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			tb.Fatalf("%s is %q: set it to a number or to random", variable, text)
		}
	case text == "random", integration.Soak():
		seed = uint64(rand.Uint32())
	}
	tb.Logf("%s=%d", variable, seed)
	return seed
}

// Jitter seeds the jitter of all clients until the test ends. The test must not be parallel.
func Jitter(tb testing.TB, seed uint64) { tb.Cleanup(random.Seed(seed)) }

// Repeats reports whether SLOTMESH_SEED is set to a specific seed.
func Repeats() bool {
	text := os.Getenv(variable)
	return text != "" && text != "random"
}

// Run runs one subtest for each of n seeds and stops at the first failure. If SLOTMESH_SEED is set to a specific
// seed, Run uses only that seed.
func Run(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	t.Helper()
	if Repeats() {
		n = 1
	}
	first := First(t)
	for seed := first; seed-first < uint64(n) && !t.Failed(); seed++ {
		t.Run(variable+"="+strconv.FormatUint(seed, 10), func(t *testing.T) { test(t, seed) })
	}
}
