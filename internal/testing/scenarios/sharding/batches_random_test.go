//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

// Callers run random batches while slots migrate, masters fail over and connections break. Each reported outcome
// must match what really happened. The test checks this by tracking all values that a key could have (see
// trackedKey).
//
// The soak runs more rounds. Set SLOTMESH_SEED to repeat the random choices of a round. The timing
// will still differ.
func TestSized_RandomBatchesReportTrueOutcomes(t *testing.T) {
	integration.Require(t) // slow
	t.Run("embedded", func(t *testing.T) {
		runRounds(t, integration.Size(2, 6), func(m *round) {
			harness.Config{Replicas: 1}.Embedded(t, m.run)
		})
	})
	t.Run("real", func(t *testing.T) {
		// Skip the whole subtest if no real cluster is available. Skipping only the rounds would make runRounds fail,
		// because it checks that the rounds have produced certain events.
		realcluster.Require(t)
		// Disable automatic failovers. On a busy machine, an unplanned failover could start and lose writes.
		cfg := harness.Config{Replicas: 1, Lines: []string{"cluster-replica-no-failover yes", fmt.Sprint("cluster-node-timeout ", nodeTimeout.Milliseconds())}}
		runRounds(t, 1, func(m *round) {
			t.Run("round", func(t *testing.T) { cfg.Real(t, m.run) })
		})
	})
}

// spareRounds is the maximum number of extra rounds. An extra round runs only if one of the required events has not
// occurred yet, which can happen by chance.
const spareRounds = 3

// runRounds runs rounds, and checks that each important event has happened in at least one of them.
func runRounds(t *testing.T, rounds int, run func(*round)) {
	seed := testseed.First(t)
	if integration.Soak() {
		rounds *= 20
	}
	if testseed.Repeats() {
		rounds = 1
	}
	met := &tally{counts: make(map[string]int)}
	important := []string{"ASK", "TRYAGAIN", "failover", routing.NotExecuted.String(), routing.Unknown.String()}
	missed := func(what string) bool { return met.counts[what] == 0 }
	i := 0
	for ; i < rounds || i < rounds+spareRounds && slices.ContainsFunc(important, missed); i++ {
		if run(&round{seed: seed + uint64(i), met: met, promoted: make(map[string]time.Time)}); t.Failed() {
			return
		}
	}
	t.Logf("%d rounds, the first with SLOTMESH_SEED=%d: %v", i, seed, met.counts)
	for _, what := range important {
		require.Positive(t, met.counts[what], what)
	}
}

// tally counts events by name.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (a *tally) add(what string, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts[what] += n
}

// round is one round of the test: a cluster, its random callers, and the disturbances.
type round struct {
	*harness.Cluster
	seed     uint64
	met      *tally
	promoted map[string]time.Time // the time at which each replica was promoted
	network  *harness.Network     // connects the client to the nodes
	client   *slotmesh.Client
	slots    []uint16 // slots that migrate during the round
	calls    atomic.Int64
	over     atomic.Bool
}

const (
	callersPerRound = 8
	migratingSlots  = 4
	migrations      = 12

	roundTrip   = 5 * time.Millisecond // round-trip time of each embedded node
	nodeTimeout = 2 * time.Second      // cluster-node-timeout of real nodes
)

func (m *round) run(c *harness.Cluster) {
	m.Cluster, m.network = c, c.NewNetwork()
	if m.Faults != nil {
		m.SetLatency(roundTrip)
	} else {
		m.network.Unwrap()
		m.Discard() // later tests must not use this cluster, because the round changes its masters
	}
	m.client = m.Connect(harness.RetryForever, m.network.Use, m.named)
	random := m.random(1)
	for _, slot := range random.Perm(hashtag.Slots)[:migratingSlots] {
		m.slots = append(m.slots, uint16(slot))
	}
	ctx, cancel := context.WithCancel(m.T.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer cancel() // if the test fails, this ends the calls that hang
	var callers []*caller
	for i := range callersPerRound {
		c := newCaller(ctx, m, uint64(i+2))
		callers = append(callers, c)
		working.Go(c.work)
	}
	m.disturb(random)
	m.over.Store(true)
	working.Wait()
	m.sum()
	m.settle(callers)
}

// random returns a random generator seeded with m.seed and number.
func (m *round) random(number uint64) *rand.Rand { return rand.New(rand.NewPCG(m.seed, number)) }

func (m *round) name() string { return fmt.Sprint("model-", m.seed) }

func (m *round) named(o *slotmesh.Options) {
	if o.ClientName = m.name(); m.Faults != nil {
		o.ReadTimeout = 100 * roundTrip // a short timeout keeps a dropped reply from delaying the whole round
	}
}

// errorf reports only the first failure, because later failures may be consequences of it.
func (m *round) errorf(format string, args ...any) {
	if !m.T.Failed() {
		m.T.Errorf("SLOTMESH_SEED=%d: %s", m.seed, fmt.Sprintf(format, args...))
	}
}

// refusals returns the number of commands that nodes have redirected or refused.
func (m *round) refusals() int { return len(m.Events.Of(harness.Redirected, harness.Retried)) }

// sum adds the client's ASK redirects and TRYAGAIN replies to the counts in m.met.
func (m *round) sum() {
	for _, hop := range m.Events.TakeRedirects() {
		if hop.Ask {
			m.met.add("ASK", 1)
		}
	}
	for _, node := range m.client.Stats().Nodes {
		m.met.add("TRYAGAIN", int(node.Faults[routing.FaultTryAgain]))
	}
}

// settle checks the final value of each key against the key's possible states.
//
// A write with an unknown outcome can still run as long as its connection is open. So settle first closes the client,
// and waits until the nodes have dropped the client's connections.
func (m *round) settle(callers []*caller) {
	require.NoError(m.T, m.client.Close())
	for _, addr := range m.Addrs() {
		m.Eventually("the connections are closed", func() bool {
			return !strings.Contains(m.MustDo(addr, "client", "list").(string), "name="+m.name())
		})
	}
	masters := m.Connect().SlotMap()
	for _, c := range callers {
		for _, k := range c.all() {
			if err := k.holds(m.contents(masters.Master(hashtag.Slot(k.name)), k.name)); err != nil {
				m.T.Errorf("SLOTMESH_SEED=%d: in the end: %v", m.seed, err)
			}
		}
	}
}

// contents returns the contents of a key on the node at addr.
func (m *round) contents(addr, key string) contents {
	read := []any{"get", key}
	if strings.HasSuffix(key, hashSuffix) {
		read = []any{"hget", key, "value"}
	}
	value, err := m.Do(m.T.Context(), addr, read...)
	if err == redis.Nil {
		return contents{}
	}
	require.NoError(m.T, err)
	left, err := m.Do(m.T.Context(), addr, "pttl", key)
	require.NoError(m.T, err)
	return contents{value: value.(string), there: true, expires: left.(int64) > 0}
}

// shortDeadline returns a timeout that is about as long as one call takes.
func (m *round) shortDeadline() time.Duration {
	if m.Faults != nil {
		return 4 * roundTrip
	}
	return 4 * time.Millisecond
}
