//go:build integration && !race

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The keys of the ledger are in the first slots.
const ledgerSlots = 12

// Random operations run while clients write to all databases. The operator or a node dies at a random request, dead
// nodes start again with their files, and the operation is repeated. After each operation, all masters and replicas
// must agree with the ledger, and in the end a restored backup too. No operation may report a loss, but it may stop after
// a crash, because clients delete keys. The first operations use the default. Later ones may move slots atomically, and
// the ledger then does without the writes that the servers lose.
//
// Each story also meets a hazard: an older server, a full master or a failed save. In the end a target restarts without
// its files, and the move must name the slots whose keys are lost. SLOTMESH_MATRIX must have a server for "older".
//
// Nodes die only in the soak, or with SLOTMESH_SEED. That form needs a short node timeout, so a slow machine can cause
// the losses that the manual names: an unplanned failover, or a MIGRATE that times out.
func TestHeavy_OperationsAgreeWithTheLedger(t *testing.T) {
	t.Parallel()
	seeds := 1
	if integration.Soak() {
		seeds = 30
	}
	hasDatabases := realcluster.ServerVersion(t).AtLeast(realcluster.Valkey(9, 0))
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		databases, config := 1, []string{"appendonly yes", "appendfsync no", "cluster-allow-replica-migration no"}
		if hasDatabases && seed%4 != 0 { // with one database, slots can move atomically
			databases, config = 3, append(config, "cluster-databases 3")
		}
		cluster := shape{Masters: 3, Replicas: 1, Spares: 1, Config: config}
		if killsNodes() {
			cluster.NodeTimeout = 3 * time.Second
		}
		b := cluster.Real(t)
		b.AwaitHealth(testbed.IsSound)       // the nodes of a new cluster still open their links
		b.Options.Patience = 8 * time.Second // more than an election takes
		s := story{bed: b, random: rand.New(rand.NewPCG(seed, 0)), ledger: b.StartLedger(testbed.KeysIn(ledgerSlots, 60), databases, seed)}
		s.storeWitnesses()
		b.Turnover(ledgerSlots, 100*time.Millisecond)
		b.Do(b.Masters[0], "CONFIG", "SET", "rdb-key-save-delay", 1000) // an atomic migration would take as long as with larger slots
		s.move(s.masterOf(b.Masters[1]), []slotmap.Range{{First: 0, Last: ledgerSlots / 2}})
		b.Do(b.Masters[0], "CONFIG", "SET", "rdb-key-save-delay", 0)
		s.operate()
		s.operate()
		s.ledger.Still(func() { s.ledger.Plain = true })
		s.operate()
		s.meetHazard()
		restored := b.Another(shape{Masters: 1, Config: config})
		s.ledger.Still(func() {
			restored.Apply(restored.Admin.Restore(t.Context(), backupOf(b, func() {}), admin.CopyOptions{}))
			s.ledger.RequireAt(restored)
		})
		s.loseTarget()
		t.Logf("%d acknowledged writes, %d crashes of the operator, %d of nodes", s.ledger.Writes(), b.Kills, s.crashes)
	})
}

func killsNodes() bool { return integration.Soak() || testseed.Repeats() }

// A story is one run of the test.
type story struct {
	*bed
	random  *rand.Rand
	ledger  *testbed.Ledger
	crashes int
}

func pick[T any](random *rand.Rand, items []T) T { return items[random.IntN(len(items))] }

func (s *story) node(holds func(admin.Node) bool) admin.Node {
	nodes := s.Health().Nodes
	return nodes[slices.IndexFunc(nodes, holds)]
}

// masterOf returns the address of the current master in the shard of addr.
func (s *story) masterOf(addr string) string {
	n := s.node(func(n admin.Node) bool { return n.Addr == addr })
	return s.node(func(m admin.Node) bool { return m.ID == n.MasterID || n.MasterID == "" && m.ID == n.ID }).Addr
}

func (s *story) ownerOf(slot uint16) string {
	return s.node(func(n admin.Node) bool { return slotset.Contains(n.Slots, slot) }).Addr
}

func (s *story) moveOptions() admin.MoveOptions {
	return admin.MoveOptions{Atomic: s.random.IntN(2) == 1 && s.ledger.Plain, Parallel: 1, SetAsideConflicts: true}
}

func (s *story) operate() {
	first := uint16(s.random.IntN(ledgerSlots - 4))
	slots := []slotmap.Range{{First: first, Last: first + 4}}
	shard := s.random.IntN(len(s.Masters))
	master, opts := s.masterOf(s.Masters[shard]), s.moveOptions()
	replica := map[bool]string{true: s.Replicas[shard], false: s.Masters[shard]}[master == s.Masters[shard]]
	switch kind := s.random.IntN(8); {
	case kind == 0:
		s.run("failover to "+replica, failover(replica), master, replica)
	case kind == 1:
		s.remove(replica, opts, master)
		s.run("add the replica "+replica, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			return a.AddNode(ctx, replica, master)
		}, s.masterOf(s.Masters[(shard+1)%len(s.Masters)]))
	case kind == 2:
		spare := s.Spares[0]
		s.run("add the master "+spare, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) { return a.AddNode(ctx, spare, "") }, master)
		s.move(spare, slots)
		s.remove(spare, opts, master)
	case kind == 3:
		s.run("rebalance", func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
			return a.Rebalance(ctx, admin.RebalanceOptions{MoveOptions: opts})
		}, master, s.ownerOf(first))
	case master == s.ownerOf(first):
		s.move(s.masterOf(s.Masters[(shard+1)%len(s.Masters)]), slots)
	default:
		s.move(master, slots)
	}
}

func (s *story) move(to string, slots []slotmap.Range) {
	opts := s.moveOptions()
	s.run(fmt.Sprintf("move %v to %s, atomic %t", slots, to, opts.Atomic), func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
		return a.Reshard(ctx, s.masterOf(to), slots, opts)
	}, s.ownerOf(slots[0].First), to, to)
}

func (s *story) remove(addr string, opts admin.MoveOptions, victims ...string) {
	s.run("remove "+addr, func(ctx context.Context, a *admin.Admin) (*admin.Plan, error) {
		plan, err := a.RemoveNode(ctx, []string{addr}, opts)
		if errors.Is(err, admin.ErrUnknownNode) {
			return new(admin.Plan), nil
		}
		return plan, err
	}, victims...)
}

// run carries out an operation with one fault, and checks the data. One of the victims may die. The first of them is
// the source of a move.
func (s *story) run(name string, operation testbed.Operation, victims ...string) {
	s.Log(name)
	if !killsNodes() || s.random.IntN(4) == 0 {
		patient := *s.bed // an operator that only crashes must meet no error
		patient.Options.Patience = time.Minute
		s.Kills += patient.Interrupt(8, operation, nil)
	} else {
		s.runWithCrash(operation, pick(s.random, victims), victims[0])
	}
	s.awaitCalm("open-slot", "stray-keys")
	s.reattach()
	s.ledger.SourceMayFailOver.Store(false)
	s.requireData()
}

func (s *story) requireData() {
	s.ledger.Still(func() { s.ledger.RequireAt(s.bed) })
	require.Empty(s, s.slotsWithoutWitness())
}

// reattach makes a former master a replica again. If the slots of its shard have changed while it was down, it can
// stay a master without slots, and keep open slots or outdated keys.
func (s *story) reattach() {
	counts := s.SlotCounts()
	for _, n := range s.Health().Nodes {
		if i := slices.Index(s.Options.Addrs, n.Addr); i >= 0 && n.MasterID == "" && counts[n.Addr] == 0 {
			s.Apply(s.Admin.Fix(s.Context(), admin.FixOptions{SetAsideStrays: true}))
			s.Apply(s.Admin.AddNode(s.Context(), n.Addr, s.Options.Addrs[(i+len(s.Masters))%len(s.Options.Addrs)]))
		}
	}
	s.awaitCalm()
}

// runWithCrash kills a node before a random request. The node starts again at once, or after the operation has ended.
func (s *story) runWithCrash(operation testbed.Operation, victim, source string) {
	left, atOnce := s.random.IntN(6<<s.random.IntN(5)), s.random.IntN(3) == 0
	var mu sync.Mutex
	var begun, dead, warned bool
	a := s.Watched(func(request []byte) {
		mu.Lock()
		defer mu.Unlock()
		if begun = begun || testbed.Changes(request); !begun || warned {
			return
		}
		if left--; left == -1 {
			s.Logf("kill %s before %.60q", victim, request)
			s.ledger.Still(func() {
				s.ledger.SourceMayFailOver.Store(!runsValkey(s.bed))
				s.Kill(victim)
			})
			if s.crashes, dead = s.crashes+1, !atOnce; atOnce {
				s.restart(victim, source)
			}
		}
	})
	plan, err := operation(s.Context(), a)
	mu.Lock()
	warned = err == nil && strings.Contains(plan.String(), "deletes the moved keys") // a loss that the plan and the manual name
	mu.Unlock()
	err = s.Try(plan, err)
	_ = a.Close()
	if dead {
		s.Logf("without %s: %v", victim, err)
		s.restart(victim, source)
	}
	for attempt := 0; err != nil; attempt++ {
		s.Log("repeat after: ", err)
		require.Less(s, attempt, 8)
		require.NotRegexp(s, alarm, err.Error())
		s.awaitCalm("open-slot", "stray-keys", "uncovered", "disagreement", "cluster-down", "not-joined")
		if strings.Contains(err.Error(), "run Fix") {
			s.Log("fix: ", s.Try(s.fixBrokenMove(admin.MoveOptions{SetAsideConflicts: true})))
		}
		err = s.Try(operation(s.Context(), s.Admin))
	}
}

// fixBrokenMove plans the repair of an operator who knows that the stray keys are from a broken move.
func (s *story) fixBrokenMove(opts admin.MoveOptions) (*admin.Plan, error) {
	plan, err := s.Admin.Fix(s.Context(), admin.FixOptions{MoveOptions: opts})
	if err == nil {
		plan.Accept("stale-keys")
	}
	return plan, err
}

// restart starts a node with its files. What it then claims depends on the node that it hears first, so the source of
// the move gets a head start.
func (s *story) restart(addr, source string) {
	others := slices.DeleteFunc(slices.Clone(s.Options.Addrs), func(other string) bool { return other == addr || other == source })
	for _, other := range others {
		require.NoError(s, s.Server(other).Pause(other))
	}
	time.AfterFunc(500*time.Millisecond, func() { // in any case long before the node timeout
		for _, other := range others {
			_ = s.Server(other).Resume(other)
		}
	})
	require.NoError(s, s.Server(addr).Restart(s.Context(), addr))
}

// awaitCalm waits until health has no finding but the tolerated ones, and all nodes have their data on disk.
func (s *story) awaitCalm(tolerated ...string) {
	tolerated = append(tolerated, "no-replica", "no-slots", "same-shard") // a former master can return empty: see reattach
	h := s.AwaitHealth(func(h *admin.Health) bool {
		return !slices.ContainsFunc(h.Findings, func(f admin.Finding) bool { return !slices.Contains(tolerated, f.Code) })
	})
	for _, n := range h.Nodes {
		s.Await(func() error {
			info, err := s.Server(n.Addr).Do(s.Context(), n.Addr, "INFO", "persistence")
			if text := fmt.Sprint(info); strings.Contains(text, "aof_rewrite_in_progress:1") || strings.Contains(text, "aof_rewrite_scheduled:1") {
				return errors.New(n.Addr + " is writing its append-only file")
			}
			return err
		})
	}
}
