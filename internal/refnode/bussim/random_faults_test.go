package bussim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/bus"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// A story is one simulation run of a random cluster with random faults. It checks two rules after each step of a
// node:
//   - Two masters never accept writes for the same slot in the same epoch. An epoch that resolves a collision does not count:
//     as in Redis, a master takes it without a vote, so a replica can win the same one before it has heard of that.
//   - A master never votes twice in the same epoch.
type story struct {
	*Sim
	t      *testing.T
	choose *rand.Rand
	log    []logEntry

	writers map[uint64][]writer // the masters that have accepted writes in each config epoch
	epochOf map[*Node]uint64    // the config epoch of each master, from the start, its import or its election
	votes   map[vote]bool
	shardOf map[uint16]int // for each slot, the shard that is expected to own it; see Node.Shard
	masters []*Node        // the newest master of each shard

	promotions  int
	splitBrains int // how often the old and the new master accepted writes at the same time
}

type logEntry struct {
	at   int64
	port uint16
	what any
}

type writer struct {
	node  *Node
	slots *view.SlotSet
}

type vote struct {
	node  *Node
	epoch uint64
}

func TestClusterStaysSafeAndHealsUnderRandomFaults(t *testing.T) {
	integration.Require(t)                             // slow
	defer debug.SetGCPercent(debug.SetGCPercent(2000)) // collect less often: each run produces megabytes of garbage but has a tiny live heap
	seeds, promotions, splitBrains := integration.Size(50, 1000), 0, 0
	if integration.Soak() {
		seeds = 30_000
	}
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		s := tell(t, seed)
		promotions, splitBrains = promotions+s.promotions, splitBrains+s.splitBrains
	})
	t.Logf("%d promotions, %d of them while the old master took writes", promotions, splitBrains)
	if !testseed.Repeats() && !t.Failed() {
		require.Greater(t, promotions, seeds/4)
		require.Positive(t, splitBrains)
	}
}

func TestSameSeedTellsTheSameStory(t *testing.T) {
	for seed := range uint64(10) {
		first, second := tell(t, seed), tell(t, seed)
		require.Equal(t, first.log, second.log)
		require.Equal(t, first.Bytes, second.Bytes)
	}
	require.NotEqual(t, tell(t, 1).log, tell(t, 2).log)
}

func tell(t *testing.T, seed uint64) *story {
	r := rand.New(rand.NewPCG(seed, 2))
	s := &story{t: t, choose: r, writers: map[uint64][]writer{}, votes: map[vote]bool{}, shardOf: map[uint16]int{}}
	s.Sim = New(Config{
		Masters: 3 + r.IntN(3), Replicas: 1 + r.IntN(3)/2, NodeTimeout: 1000 + r.Int64N(2000), MaxDelay: 1 + r.Int64N(100), Seed: seed,
	})
	s.OnStep, s.masters = s.checkStep, slices.Clone(s.Nodes[:s.cfg.Masters])
	s.epochOf = map[*Node]uint64{}
	for i, n := range s.masters {
		s.noteEpoch(n)
		s.shardOf[uint16(i*hashtag.Slots/s.cfg.Masters)] = i
	}
	if r.IntN(2) == 0 {
		s.moveSlot()
	}
	for range 2 + r.IntN(5) {
		s.disturb()
		s.Run(r.Int64N(3 * s.cfg.NodeTimeout))
	}
	s.repair()
	s.check(s.RunUntil(60_000, s.IsHealthy), "the cluster does not heal")
	for slot, shard := range s.shardOf {
		for _, n := range s.Nodes {
			s.check(s.byID[n.View.Owner(slot).ID].Shard == shard, "the owner of a slot does not have its data")
		}
	}
	return s
}

// moveSlot moves a slot between two random masters, and returns as soon as a majority of the masters know the new
// owner.
//
// Before the move, it isolates a replica of the source or of the target, so that this replica misses the move.
func (s *story) moveSlot() {
	order := s.choose.Perm(s.cfg.Masters)
	from, to := s.Nodes[order[0]], s.Nodes[order[1]]
	slot := from.View.Ranges(from.View.Myself())[0].Last
	s.Isolate(s.Nodes[s.cfg.Masters+order[s.choose.IntN(2)]])
	s.note(to, fmt.Sprint("imports slot ", slot))
	require.NoError(s.t, to.View.SetImporting(slot, from.ID()))
	for _, n := range []*Node{to, from} {
		n.Do(func(*bus.Machine) {
			require.NoError(s.t, n.View.SetNode(slot, to.ID(), false))
			s.noteEpoch(n)
		})
	}
	for seen := 0; seen <= s.cfg.Masters/2; s.Run(1) {
		s.check(s.Now() < 10_000, "the masters do not learn the new owner")
		seen = 0
		for _, n := range s.Nodes[:s.cfg.Masters] {
			if owner := n.View.Owner(slot); owner.ID == to.ID() && owner.ConfigEpoch == to.View.Myself().ConfigEpoch {
				seen++
			}
		}
	}
	s.shardOf[slot] = to.Shard
}

func (s *story) anyNode() *Node { return s.Nodes[s.choose.IntN(len(s.Nodes))] }

func (s *story) disturb() {
	n := s.anyNode()
	faults := []struct {
		name  string
		apply func()
	}{
		{"is killed", n.Kill},
		{"is paused", n.Pause},
		{"is restarted", func() { require.NoError(s.t, n.Restart()) }},
		{"is isolated", func() { s.Isolate(n) }},
		{"is isolated with others", func() { s.Isolate(n, s.anyNode(), s.anyNode()) }},
		{"loses single links", func() { s.Cut(n, s.anyNode()); s.Cut(s.anyNode(), n) }},
		{"gets CLUSTER FAILOVER", func() { s.failOver(n, view.Coordinated) }},
		{"gets CLUSTER FAILOVER FORCE", func() { s.failOver(n, view.Force) }},
		{"sees all links healed", s.Heal},
		{"sees everything repaired", s.repair},
	}
	fault := faults[s.choose.IntN(len(faults))]
	s.note(n, fault.name)
	fault.apply()
}

func (s *story) failOver(n *Node, mode view.FailoverMode) {
	if n.Runs() && n.MasterContact() != 0 {
		n.Do(func(m *bus.Machine) { _ = m.Failover(mode) }) // ignore the error that Failover returns if n is a master
	}
}

func (s *story) repair() {
	s.Heal()
	for _, n := range s.Nodes {
		if n.Resume(); !n.Runs() {
			require.NoError(s.t, n.Restart())
		}
	}
}

func (s *story) checkStep(n *Node, out bus.Output) {
	for _, e := range out.Events {
		s.note(n, e)
		switch e.Kind {
		case bus.Votes:
			s.check(!s.votes[vote{n, e.Epoch}], "a master votes twice in one epoch")
			s.votes[vote{n, e.Epoch}] = true
		case bus.Replaces:
			s.noteEpoch(n)
			s.replaceWitness(n)
			if s.promotions++; n.TakesWrites() && s.Nodes[e.About.Port-firstPort].TakesWrites() {
				s.splitBrains++
			}
		}
	}
	if n.TakesWrites() {
		s.checkWriter(s.epochOf[n], writer{n, n.Slots()})
	}
}

// replaceWitness records the promoted node as the new master of its shard. If this failover may undo the move of a
// slot, the test stops checking who owns that slot.
//
// A slot move is safe only while a majority of the masters know about it. These masters are the move's witnesses. A
// failover can break the majority, because the new master may have missed a move that the old master knew about. See
// TestMoveIsUndoneIfItsWitnessesAreReplaced.
func (s *story) replaceWitness(promoted *Node) {
	s.masters[promoted.Shard] = promoted
	for slot, shard := range s.shardOf {
		unaware := 0
		for _, n := range s.masters {
			if owner := n.View.Owner(slot); owner != nil && s.byID[owner.ID].Shard != shard {
				unaware++
			}
		}
		if 2*unaware >= len(s.masters) && !promoted.Slots().Has(slot) {
			delete(s.shardOf, slot)
		}
	}
}

func (s *story) noteEpoch(n *Node) { s.epochOf[n] = n.View.Myself().ConfigEpoch }

func (s *story) checkWriter(epoch uint64, w writer) {
	if slices.Contains(s.writers[epoch], w) {
		return
	}
	for _, earlier := range s.writers[epoch] {
		if earlier.node != w.node {
			for slot := range w.slots.All() {
				s.check(!earlier.slots.Has(slot), "two masters take writes for one slot in one epoch")
			}
		}
	}
	s.writers[epoch] = append(s.writers[epoch], w)
}

func (s *story) note(n *Node, what any) {
	s.log = append(s.log, logEntry{s.Now(), n.Address.Port, what})
}

func (s *story) check(holds bool, problem string) {
	if holds {
		return
	}
	var text strings.Builder
	for _, e := range s.log {
		fmt.Fprintln(&text, e.at, e.port, e.what)
	}
	for _, n := range s.Nodes {
		fmt.Fprintln(&text, n.View.ConfigText())
	}
	s.t.Fatalf("%s: %+v\n%s", problem, s.cfg, &text)
}
