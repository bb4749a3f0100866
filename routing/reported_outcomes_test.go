package routing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Callers send random commands to a cluster with random faults. The nodes count how often they execute each command.
// The outcomes reported by the router must agree with these counts.
//
// The soak sends at least a million commands. SLOTMESH_SEED replays one round with the given seed. A replay may
// not reproduce a failure, because goroutine scheduling varies.
func TestReportedOutcomesAreTrue(t *testing.T) {
	integration.Require(t) // slow
	steps := 20_000
	if integration.Soak() {
		steps = 1_000_000
	}
	seed := testseed.First(t)
	idle := newIdleSocket(t)
	totals := newRoundTotals()
	start := time.Now()
	// Even with a fixed seed, a run can miss a rare fault. So continue until every kind of fault has occurred, but send
	// at most ten times the normal number of commands.
	needsMore := func() bool {
		return totals.commands < steps || totals.commands < 10*steps && len(totals.missing()) > 0
	}
	for ; needsMore() && !t.Failed(); seed++ {
		c := &choices{random: rand.New(rand.NewPCG(seed, 0)), crowded: seed%16 == 0}
		runRandomRound(t, fmt.Sprintf("SLOTMESH_SEED=%d", seed), c, idle, totals)
		if testseed.Repeats() {
			return
		}
	}
	totals.duration = time.Since(start)
	t.Log(totals)
	if !t.Failed() {
		require.Empty(t, totals.missing(), "faults that never occurred, in %d commands", totals.commands)
	}
}

// FuzzReportedOutcomes does the same as TestReportedOutcomesAreTrue, but the fuzzer chooses the faults and commands.
func FuzzReportedOutcomes(f *testing.F) {
	idle := newIdleSocket(f)
	f.Add([]byte{})
	for i := range 16 {
		random := rand.New(rand.NewPCG(uint64(i), 0))
		bytes := make([]byte, 40*(i+1))
		for j := range bytes {
			bytes[j] = byte(random.Uint32())
		}
		f.Add(bytes)
	}
	f.Fuzz(func(t *testing.T, bytes []byte) {
		runRandomRound(t, "fuzzed", &choices{bytes: bytes}, idle, newRoundTotals())
	})
}

// choices makes all random decisions of a round. It uses either a random source or the bytes of a fuzzer.
type choices struct {
	mu     sync.Mutex
	random *rand.Rand // if nil, the field `bytes` is used
	bytes  []byte

	crowded bool // the round has so many callers that some wait unwritten
}

// intN returns a number from 0 to n-1. Once the fuzzer's input is used up, it always returns 0. Callers must therefore
// treat 0 as "no fault", so that the faults stop when the input ends.
func (c *choices) intN(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.random != nil {
		return c.random.IntN(n)
	}
	v := 0
	for width := 1; width < n && len(c.bytes) > 0; width <<= 8 {
		v = v<<8 | int(c.bytes[0])
		c.bytes = c.bytes[1:]
	}
	return v % n
}

// exhausted returns true if no bytes are left, so that intN will always return 0.
func (c *choices) exhausted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random == nil && len(c.bytes) == 0
}

// upTo returns a duration between 0 and `limit`.
func (c *choices) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.intN(1000)) * limit / 1000
}

// randomRound contains one faulty cluster and the callers that use it.
type randomRound struct {
	t       *testing.T
	name    string
	choices *choices
	cluster *faultyCluster
	router  *Router

	mu           sync.Mutex
	lastKey      int
	lastPipeline int
	commands     []*trackedCommand
	queued       int           // calls that waited unwritten at the start
	slowest      time.Duration // duration of the slowest call
}

const (
	callersPerRound = 4
	callsPerCaller  = 12
)

// runRandomRound runs one round in a synctest bubble. The bubble fails if a goroutine is still running at the end.
func runRandomRound(t *testing.T, name string, c *choices, idle net.Conn, totals *roundTotals) {
	defer func() {
		if p := recover(); p != nil { // add the seed to the message of the panic
			panic(fmt.Sprintf("%s: %v", name, p))
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		r := &randomRound{t: t, name: name, choices: c, cluster: newFaultyCluster(t, c, idle)}
		r.router = newRouter(t, r.cluster.options())
		r.cluster.faulty.Store(true)
		r.run()
		r.checkCommands()
		totals.add(r)
	})
}

// run starts all callers and waits for their calls. Then it closes the router, and returns when the nodes have finished
// their work.
func (r *randomRound) run() {
	watchdog := time.AfterFunc(time.Hour, func() { panic(r.name + ": a call hangs") })
	defer watchdog.Stop()
	var callers sync.WaitGroup
	n, calls := callersPerRound, callsPerCaller
	if r.choices.crowded {
		n, calls = 300, 2
	}
	for range n {
		callers.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					r.t.Errorf("%s: %v\n%s", r.name, p, debug.Stack())
				}
			}()
			for i := 0; i < calls && (i == 0 || !r.choices.exhausted()); i++ {
				r.call()
			}
		})
	}
	synctest.Wait()
	for _, n := range r.router.Stats().Nodes {
		r.queued += n.Queued
	}
	callers.Wait()
	if r.choices.intN(2) == 0 {
		time.Sleep(time.Minute) // let delayed requests and replies arrive (in virtual time)
	}
	r.router.Close()
	synctest.Wait() // wait for dials that the router has cancelled
	r.cluster.scripted.serving.Wait()
}

// roundTotals contains statistics of all rounds together.
type roundTotals struct {
	rounds, commands, requests int
	outcomes                   map[string]int
	faults                     map[string]int // number of faults, by name of the behavior
	slowest                    time.Duration
	duration                   time.Duration
}

func newRoundTotals() *roundTotals {
	return &roundTotals{outcomes: map[string]int{}, faults: map[string]int{}}
}

// add adds the results of a finished round.
func (totals *roundTotals) add(r *randomRound) {
	totals.rounds++
	totals.faults[fullWindow] += r.queued
	totals.commands += len(r.commands)
	totals.slowest = max(totals.slowest, r.slowest)
	for _, h := range r.cluster.histories {
		totals.requests += h.requests
	}
	for name, n := range r.cluster.faults {
		totals.faults[name] += n
	}
	for _, c := range r.commands {
		totals.outcomes["reported: "+c.reportedText()]++
	}
}

const fullWindow = "calls wait unwritten"

// missing returns the names of the faults that never occurred.
func (totals *roundTotals) missing() []string {
	names := append(slices.Clone(dialFaults), fullWindow)
	for _, b := range behaviors {
		names = append(names, b.name)
	}
	for _, b := range internalBehaviors {
		for _, command := range []string{"hello", "cluster", "ping"} {
			names = append(names, command+": "+b.name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return totals.faults[name] > 0 })
}

func (totals *roundTotals) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d commands in %d rounds, %d requests, in %v; the slowest call took %v of fake time\n",
		totals.commands, totals.rounds, totals.requests, totals.duration.Round(time.Millisecond), totals.slowest)
	for _, counts := range []map[string]int{totals.outcomes, totals.faults} {
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			fmt.Fprintf(&b, "%8d  %s\n", counts[name], name)
		}
	}
	return b.String()
}
