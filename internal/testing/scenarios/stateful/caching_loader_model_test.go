//go:build integration

package stateful_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Several processes read overlapping IDs through loaders, while rows change, callers give up, queries are slow, hang or
// fail, clients are closed, slots move and masters fail. No result may be older than the last Invalidate before its
// call, no row may be loaded more often than it was invalidated, and no call may hang.
func TestSized_LoadersKeepTheirPromises(t *testing.T) { runLoadModel(t, 0) }

// The same with values that are stale after a moment, and with processes that lack StaleTTL. Rows are then loaded more often.
func TestSized_LoadersKeepTheirPromisesWithStaleTTL(t *testing.T) { runLoadModel(t, 1000*time.Hour) }

func TestLoadersKeepTheirPromisesOnRealServers(t *testing.T) { runLoadModelOnRealServers(t, 0) }

func TestLoadersKeepTheirPromisesWithStaleTTLOnRealServers(t *testing.T) {
	runLoadModelOnRealServers(t, 1000*time.Hour)
}

func runLoadModel(t *testing.T, staleTTL time.Duration) {
	seeds, steps := 1, integration.Size(1_000, 2_000)
	if integration.Soak() {
		seeds, steps = 3, 100_000
	}
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) { newLoadModel(c, seed, staleTTL).run(steps) })
	})
}

func runLoadModelOnRealServers(t *testing.T, staleTTL time.Duration) {
	steps := 500
	if integration.Soak() {
		steps = 10_000
	}
	// Disable automatic failovers. Otherwise a stall of the machine could cause a failover, which may lose deletions.
	harness.Config{Replicas: 1, Lines: []string{"cluster-replica-no-failover yes"}}.Real(t, func(c *harness.Cluster) {
		c.Discard()
		newLoadModel(c, testseed.First(t), staleTTL).run(steps)
	})
}

const (
	modelRows     = 36
	stepsPerPhase = 100

	slowestQuery = 7 * time.Second
	// modelTimeout is the LoadTimeout. It outlasts several slow queries in a row, because a caller that finds its key
	// locked for that long loads it without the cache.
	modelTimeout = 4 * slowestQuery
)

type loadModel struct {
	*harness.Cluster
	servers   *realcluster.Cluster // nil for embedded nodes
	random    *rand.Rand
	staleTTL  time.Duration // of the processes with a LoadTimeout
	processes []*loadingProcess
	calls     errgroup.Group
	started   int  // processes
	hangs     bool // queries of this phase may hang

	mu   sync.Mutex // guards the fields below, and loadingProcess.loads
	hung bool       // a query of this phase has hung
	rows [modelRows]modelRow
}

// The value of a modelRow is its version. It does not exist in every fourth version.
type modelRow struct {
	version       int
	invalidated   int // the latest version for which Invalidate has succeeded
	invalidations int // in this phase
}

func existsIn(version int) bool { return version%4 != 3 }

type loadingProcess struct {
	client     *slotmesh.Client
	loader     *loader
	ctx        context.Context // ends when the process is killed
	kill       context.CancelFunc
	loads      [modelRows]int // successful loads in this phase
	hasTimeout bool
}

var errQuery = errors.New("the query failed")

func modelSlot(id int) uint16 { return uint16(1 + id%6*3000) }

func modelKey(id int) string { return harness.KeyIn(modelSlot(id), strconv.Itoa(id)) }

func newLoadModel(c *harness.Cluster, seed uint64, staleTTL time.Duration) *loadModel {
	m := &loadModel{Cluster: c, staleTTL: staleTTL, random: rand.New(rand.NewPCG(seed, 0))}
	m.servers, _ = c.Nodes.(*realcluster.Cluster)
	m.calls.SetLimit(24)
	for range 3 {
		m.processes = append(m.processes, m.start())
	}
	return m
}

func (m *loadModel) start() *loadingProcess {
	connect := patient
	if m.servers != nil {
		connect = outlastStalls
	}
	p := &loadingProcess{client: m.Connect(connect)}
	p.ctx, p.kill = context.WithCancel(m.T.Context())
	o := loaderOptions{
		Key: modelKey, TTL: -1, AbsentTTL: 1000 * time.Hour,
		Load: func(ctx context.Context, ids []int) (map[int]int, error) { return m.query(ctx, p, ids) },
	}
	// The four combinations of LoadTimeout and MaxLoads come up in turn.
	if m.started++; m.started%2 == 1 {
		o.LoadTimeout, p.hasTimeout = modelTimeout, true
	}
	if m.staleTTL > 0 && p.hasTimeout {
		o.TTL, o.StaleTTL = 2*time.Millisecond, m.staleTTL
	} else if m.staleTTL > 0 {
		o.TTL = m.staleTTL / 2 // the others take its values for stale
	}
	if m.started%4 >= 2 {
		o.MaxLoads = 3
	}
	if m.servers != nil {
		longWait(&o)
	}
	var err error
	p.loader, err = slotmesh.NewLoader(p.client, o)
	require.NoError(m.T, err)
	return p
}

// A queryPlan in the context of a call says how its queries behave.
type queryPlan struct {
	takes   time.Duration
	fails   bool
	hangs   bool // the query ignores its context, and returns when its rows are long outdated
	hurried bool // the deadline may be too short for a round trip, so the query may be one without the cache
}

type queryPlanKey struct{}

// query reads the rows first and waits afterwards, so that its result is often outdated when it returns.
func (m *loadModel) query(ctx context.Context, p *loadingProcess, ids []int) (map[int]int, error) {
	values := make(map[int]int)
	m.mu.Lock()
	for _, id := range ids {
		if version := m.rows[id].version; existsIn(version) {
			values[id] = version
		}
	}
	m.mu.Unlock()
	plan, ofCall := ctx.Value(queryPlanKey{}).(queryPlan)
	if !ofCall && m.staleTTL > 0 { // a refresh
		plan.takes = time.Duration(1+ids[0]) * time.Millisecond
	}
	if plan.hangs {
		m.mu.Lock()
		m.hung = true
		m.mu.Unlock()
		return values, sleep.For(m.T.Context(), plan.takes+3*modelTimeout/2)
	}
	if err := sleep.For(ctx, plan.takes); err != nil {
		return nil, err
	}
	if plan.fails {
		return nil, errQuery
	}
	if plan.hurried {
		return values, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		p.loads[id]++
	}
	return values, nil
}

// run alternates between the events. Each phase ends with all rows in the cache.
func (m *loadModel) run(steps int) {
	defer m.calls.Wait()
	phases := []struct {
		event      func()
		extraLoads bool // the event may cause loads that are not stored
	}{
		{event: func() {}}, {event: m.migrate}, {event: m.failOver, extraLoads: true}, {event: m.killProcess}, {event: m.pauseMaster, extraLoads: true},
		{event: m.hangQueries, extraLoads: true},
	}
	for id := range m.rows {
		m.rows[id].invalidations = 1 // the cache is empty
	}
	counted := false // a phase in which locks may have expired proves nothing about the number of loads, so more follow
	for i := 0; i*stepsPerPhase < steps || !counted; i++ {
		if m.servers == nil {
			m.SetLatency(time.Duration(m.random.IntN(2000)) * time.Microsecond)
		}
		phase, start := phases[i%len(phases)], time.Now()
		m.steps(stepsPerPhase / 2)
		phase.event()
		m.steps(stepsPerPhase / 2)
		require.NoError(m.T, m.calls.Wait(), "phase %d", i)
		if m.servers == nil {
			time.Sleep(slowestQuery) // loads that have outlived their callers count for this phase
		}
		m.warm()
		counts := !phase.extraLoads && (m.servers == nil || !locksMayHaveExpired(start))
		counted = counted || counts
		m.mu.Lock() // the load of a caller that has given up may still run
		for id := range m.rows {
			loads := 0
			for _, p := range m.processes {
				loads, p.loads[id] = loads+p.loads[id], 0
			}
			if counts && m.staleTTL == 0 {
				assert.LessOrEqual(m.T, loads, m.rows[id].invalidations, "loads of row %d in phase %d", id, i)
			}
			m.rows[id].invalidations = 0
		}
		m.hung = false
		m.mu.Unlock()
		m.Events.Forget()
	}
	stats := m.processes[0].client.Stats()
	m.T.Logf("%+v, %d MOVED, %d ASK", stats.Loader, stats.Moved, stats.Asked)
	require.Positive(m.T, stats.Loader.Hits)
	require.Positive(m.T, stats.Loader.Loads)
	if m.staleTTL > 0 {
		m.Eventually("a refresh", func() bool {
			m.warm()
			return m.processes[0].client.Stats().Loader.Refreshes > 0
		})
	}
}

// warm waits until each process finds all rows in the cache.
func (m *loadModel) warm() {
	for _, p := range m.processes {
		m.Eventually("all rows are cached", func() bool {
			results, _ := p.loader.Get(p.ctx, upTo(modelRows))
			return !slices.ContainsFunc(results, func(r loaded) bool { return !r.Hit })
		})
	}
}

func (m *loadModel) steps(n int) {
	for range n {
		p, ids := m.processes[m.random.IntN(len(m.processes))], make([]int, 1+m.random.IntN(8))
		for i := range ids {
			ids[i] = m.random.IntN(1 + m.random.IntN(modelRows)) // small IDs are popular
		}
		if m.random.IntN(5) == 0 {
			m.calls.Go(func() error { return m.update(ids[:1+len(ids)/4]) })
		} else {
			plan := queryPlan{takes: m.duration(17), fails: m.random.IntN(30) == 0, hangs: m.hangs && m.random.IntN(6) == 0}
			var giveUp, deadline time.Duration
			switch m.random.IntN(10) {
			case 0:
				giveUp = m.duration(12)
			case 1:
				deadline = m.duration(14)
				plan.hurried = true
			}
			if plan.hangs {
				deadline = time.Second
			}
			m.calls.Go(func() error { return m.get(p, ids, plan, giveUp, deadline) })
		}
		time.Sleep(m.duration(10) / 2)
	}
}

// duration returns 100 µs, doubled less than n times. In real time it returns at most 13 ms.
func (m *loadModel) duration(n int) time.Duration {
	if m.servers != nil {
		n /= 2
	}
	return 100 * time.Microsecond << m.random.IntN(n)
}

// update changes rows, and invalidates them from a process that is never killed.
func (m *loadModel) update(ids []int) error {
	versions := make(map[int]int)
	m.mu.Lock()
	for _, id := range ids {
		m.rows[id].version++
		m.rows[id].invalidations++
		versions[id] = m.rows[id].version
	}
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(m.T.Context(), harness.Timeout)
	defer cancel()
	if err := m.processes[0].loader.Invalidate(ctx, ids...); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, version := range versions {
		m.rows[id].invalidated = max(m.rows[id].invalidated, version)
	}
	return nil
}

// get makes one call and checks its results. The caller cancels it after giveUp, and has the deadline, unless these are 0.
func (m *loadModel) get(p *loadingProcess, ids []int, plan queryPlan, giveUp, deadline time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithValue(p.ctx, queryPlanKey{}, plan), cmp.Or(deadline, 10*harness.Timeout))
	defer cancel()
	if giveUp > 0 {
		defer time.AfterFunc(giveUp, cancel).Stop()
	}
	m.mu.Lock()
	before := m.rows
	m.mu.Unlock()
	results, _ := p.loader.Get(ctx, ids)
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, r := range results {
		oldest, newest := before[ids[i]].invalidated, m.rows[ids[i]].version
		possible := r.OK && oldest <= r.Value && r.Value <= newest
		for version := oldest; version <= newest; version++ {
			possible = possible || !r.OK && !existsIn(version)
		}
		if r.Err != nil {
			possible = r.Err == errQuery || ctx.Err() == context.Canceled || p != m.processes[0] && errors.Is(r.Err, slotmesh.ErrClosed) ||
				errors.Is(r.Err, context.DeadlineExceeded) && (deadline > 0 || p.hasTimeout && m.hung)
		}
		if !possible {
			return fmt.Errorf("row %d has had the versions %d to %d during the call, but the result is %+v", ids[i], oldest, newest, r)
		}
	}
	return nil
}

func (m *loadModel) owner(slot uint16) string {
	addr, err := m.Owner(m.Context(), slot)
	require.NoError(m.T, err)
	return addr
}

func (m *loadModel) migrate() {
	slot := modelSlot(m.random.IntN(modelRows))
	to := m.owner(slot)
	for from := to; to == from; {
		to = m.owner(harness.SlotOn(m.random.IntN(3)))
	}
	require.NoError(m.T, m.BeginMigration(m.Context(), slot, to))
	for range 3 {
		m.steps(15)
		_, err := m.MoveKeys(m.Context(), slot, 1)
		require.NoError(m.T, err)
	}
	require.NoError(m.T, m.FinishMigration(m.Context(), slot))
	require.NoError(m.T, m.WaitReady())
}

// failOver promotes a replica. On an embedded cluster, there is a 50% chance that it kills the master beforehand.
func (m *loadModel) failOver() {
	master := m.owner(modelSlot(m.random.IntN(modelRows)))
	replica := replicaOf(m.Cluster, master)
	switch {
	case m.servers != nil:
		require.NoError(m.T, m.servers.Promote(m.Context(), replica))
	case m.random.IntN(2) == 0:
		require.NoError(m.T, m.Faults.Promote(m.Context(), replica))
	default:
		require.NoError(m.T, m.Kill(master))
		m.steps(15) // fewer than the limit of calls, because each Invalidate waits for the new master
		require.NoError(m.T, m.Faults.Promote(m.Context(), replica))
		m.steps(15)
		require.NoError(m.T, m.Restart(m.Context(), master))
	}
}

func (m *loadModel) pauseMaster() {
	master := m.owner(modelSlot(m.random.IntN(modelRows)))
	require.NoError(m.T, m.Pause(master))
	resumed := make(chan error)
	time.AfterFunc(8*m.duration(14), func() { resumed <- m.Resume(master) })
	m.steps(30)
	require.NoError(m.T, <-resumed)
}

// hangQueries does nothing on real servers, where each hang would take many seconds.
func (m *loadModel) hangQueries() {
	m.hangs = m.servers == nil
	m.steps(30)
	m.hangs = false
}

// killProcess replaces a process, whose locks stay behind. Its loads no longer count, because it may not have stored
// them.
func (m *loadModel) killProcess() {
	i := 1 + m.random.IntN(len(m.processes)-1)
	require.NoError(m.T, m.processes[i].client.Close())
	if !m.processes[i].hasTimeout { // otherwise Close alone must end the calls and the queries
		m.processes[i].kill()
	}
	m.processes[i] = m.start()
}
