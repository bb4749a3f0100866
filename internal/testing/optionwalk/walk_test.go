//go:build integration

package optionwalk

import (
	"log/slog"
	"math/rand/v2"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestMain(m *testing.M) {
	logging.Disable()
	slog.SetDefault(slog.New(slog.DiscardHandler)) // some options cause a warning
	runtime.GOMAXPROCS(1)                          // virtual time is cheaper, and the defaults do not depend on the machine
	debug.SetGCPercent(1000)                       // each run begins with a collection anyway
	m.Run()
}

func newRandom(t *testing.T) *rand.Rand {
	integration.RequireEmbedded(t)
	return rand.New(rand.NewPCG(testseed.First(t), 0))
}

// TestEachValueAlone shows which value of a group is at fault.
func TestEachValueInAGroup(t *testing.T) {
	groups := groupsWithEachValue(newRandom(t))
	if !integration.Race() {
		groups = append(groups, groupsForEachType(newRandom(t))...)
	}
	for _, group := range groups {
		walk(t, group)
	}
}

func groupsWithEachValue(random *rand.Rand) []setup {
	var chosen []setting
	for _, v := range usual {
		all := v.settings()
		chosen = append(chosen, all[random.IntN(len(all))])
	}
	return drawGroups(random, constructors, chosen, 5)
}

// groupsForEachType gives each value to each type of go-redis's options, because each type has a conversion of its own.
func groupsForEachType(random *rand.Rand) (groups []setup) {
	converted := slices.DeleteFunc(allSettings(), func(s setting) bool { return s.place != inOptions })
	for _, options := range []reflect.Type{clusterOptions, plainOptions, failoverOptions, universalOptions} {
		among := slices.DeleteFunc(slices.Clone(constructors), func(c constructor) bool { return c.options != options })
		groups = append(groups, drawGroups(random, among, converted, 8)...)
	}
	return groups
}

func TestEachValueAlone(t *testing.T) {
	random, all := newRandom(t), allSettings()
	for i := 0; i < len(all); i += integration.Size(20, 1) {
		setups := setupsOf(random, constructors, all[i])
		if !integration.Soak() {
			setups = setups[:1]
		}
		for _, setup := range setups {
			walk(t, setup)
		}
	}
}

func TestPairsOfValues(t *testing.T) {
	n := integration.Size(10, 60)
	if integration.Soak() {
		n *= 15
	}
	for _, pair := range drawPairs(newRandom(t), n) {
		walk(t, pair)
	}
}

// The bounds on memory include the embedded nodes. The client may exceed them if it needs at most twice as much as go-redis.
const (
	bytesOfGet     = 16 << 10
	bytesOfProgram = 8 << 20
)

// walk runs the program in a subtest, and compares the result with that of go-redis.
func walk(t *testing.T, s setup) {
	t.Run(s.String(), func(t *testing.T) {
		ours, control := run(t, s, false), new(result)
		if same := s.forGoRedis(); len(same.settings) > 0 {
			control = run(t, same, true)
		}
		for _, problem := range ours.problems {
			t.Error(problem)
		}
		for _, problem := range control.problems {
			t.Log("with go-redis:", problem)
		}
		if len(control.logins) > 0 { // with ReplicaOnly, go-redis does not connect to the master
			assert.Subset(t, control.logins, ours.logins, "a connection has another name, user, database or protocol than with go-redis")
		}
		assert.Subset(t, ours.called, control.called, "go-redis calls a function of the options that the client does not call")
		if !integration.Race() { // the race detector makes a sync.Pool drop its objects at random
			checkMemory(t, s, ours, control)
		}
	})
}

func checkMemory(t *testing.T, s setup, ours, control *result) {
	// go-redis's queue allocates MaxBatchSize commands for each batch, except with FullDuplex, which has no effect here. The client
	// avoids that only in the synchronous auto-pipeliner that it creates itself.
	size, _ := s.get(auto + "MaxBatchSize").(int)
	bytesOfBatch := size * int(reflect.TypeFor[redis.Cmder]().Size())
	for face, n := range ours.bytesOfGet {
		bound := bytesOfGet
		if face == asyncPipeliner || face == syncPipeliner && s.fromPipeliner() {
			bound += bytesOfBatch
		}
		assert.LessOrEqual(t, n, max(bound, 2*control.bytesOfGet[face]), "bytes for each GET through the %s", face)
	}
	const batches = 100 // more than the program sends
	assert.LessOrEqual(t, ours.bytes, max(bytesOfProgram+batches*bytesOfBatch, 2*control.bytes), "bytes allocated before the master hangs")
}
