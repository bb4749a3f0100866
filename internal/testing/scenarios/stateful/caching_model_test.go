//go:build integration

package stateful_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Several goroutines read through the cache, while one goroutine writes keys and disturbs the cluster. Every value
// that is read must be as fresh as the cache promises.
func TestNoValueIsOlderThanPromised(t *testing.T) {
	seeds, steps := 1, 8_000
	if integration.Soak() {
		seeds, steps = 20, 50_000
	}
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) { newModel(c, seed).run(steps) })
	})
}

func TestNoValueIsOlderThanPromisedOnRealServers(t *testing.T) {
	steps := 2_400
	if integration.Soak() {
		steps = 30_000
	}
	// Disable automatic failovers. Otherwise a stall of the machine could cause a failover, which may lose writes.
	harness.Config{Replicas: 1, Lines: []string{"cluster-replica-no-failover yes"}}.Real(t, func(c *harness.Cluster) {
		c.Discard()
		newModel(c, testseed.First(t)).run(steps)
	})
}

type model struct {
	*fixture
	servers *realcluster.Cluster // nil for embedded nodes
	random  *rand.Rand
	keys    []*history
	readers errgroup.Group
	// oldMap is true if the client's slot map may still name a master that has been replaced. The replaced master
	// might have stopped sending invalidations. This field is used only with real servers.
	oldMap bool
}

func newModel(c *harness.Cluster, seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0))}
	m.fixture = newFixture(c, patient, func(o *slotmesh.Options) { o.Cache.MaxEntries = 22 + int(seed%2)*100 })
	m.Client = c.Connect(patient)
	m.servers, _ = c.Nodes.(*realcluster.Cluster)
	m.readers.SetLimit(16)
	for i := range 24 {
		slot := uint16(1 + i%6*3000)
		m.keys = append(m.keys, &history{key: harness.KeyIn(slot, strconv.Itoa(i)), slot: slot, writes: []write{{deletes: true}}})
	}
	return m
}

// patient is a client option that makes calls wait for a new master instead of failing.
func patient(o *slotmesh.Options) {
	harness.RetryForever(o)
	o.Limits.Waiting = -1
}

// stepsPerEvent is the number of reads and writes after each event.
const stepsPerEvent = 300

func (m *model) run(steps int) {
	defer m.readers.Wait()
	events := []func(){m.cut, m.failOver, m.delay, m.migrate, m.moveAtOnce, m.flush, m.migrate, m.delay}
	for i := 0; i*stepsPerEvent < steps; i++ {
		if i > 0 && i%len(events) == 0 {
			m.random.Shuffle(len(events), func(a, b int) { events[a], events[b] = events[b], events[a] })
		}
		events[i%len(events)]()
		m.steps(stepsPerEvent)
		require.NoError(m.T, m.readers.Wait())
	}
	stats := m.cached.Stats()
	m.T.Logf("%+v, %d MOVED, %d ASK", stats.Cache, stats.Moved, stats.Asked)
	require.Greater(m.T, stats.Cache.Hits, int64(steps/10), "the reads have used the cache")
}

func (m *model) steps(n int) {
	for i := range n {
		switch h, kind := m.pick(), m.random.IntN(100); {
		case kind < 8:
			m.read(h) // races with the write
			m.write(m.Client, h)
		case kind < 12:
			m.read(h)
			m.write(m.cached, h)
			m.read(h)
		case kind < 25:
			m.read(h, m.pick(), m.keys[0], m.keys[1])
		default:
			m.read(h)
		}
		if m.servers == nil && i%3 == 0 {
			time.Sleep(50 * time.Microsecond << m.random.IntN(14))
		} else if m.servers != nil && i%25 == 24 {
			m.catchUp()
		}
	}
}

func (m *model) pick() *history { return m.keys[m.random.IntN(len(m.keys))] }

func (m *model) write(client *slotmesh.Client, h *history) {
	ctx, cancel := context.WithTimeout(slotmesh.Idempotent(m.ctx), harness.Timeout)
	defer cancel()
	n, way := len(h.writes), []string{"del", "set", "mset", "batch", "pipeline", "transaction", "script"}[m.random.IntN(7)]
	h.update(func() { h.writes = append(h.writes, write{deletes: way == "del"}) })
	if way == "del" {
		require.NoError(m.T, client.Del(ctx, h.key).Err())
	} else {
		require.NoError(m.T, ownWrites[way](ctx, client, h.key, h.value(n)))
	}
	h.update(func() {
		if h.writes[n].done = time.Now(); client == m.cached {
			h.own = n
		}
	})
}

// read reads keys in the background, with GET or MGET.
func (m *model) read(all ...*history) {
	start, oldMap := time.Now(), m.oldMap
	args, checks := []any{"mget"}, []func(string, time.Duration) error{}
	for _, h := range all {
		args, checks = append(args, h.key), append(checks, h.expect())
	}
	m.readers.Go(func() error {
		values, err := m.values(args)
		late := usualDelay
		if oldMap {
			late = time.Hour
		} else if m.servers != nil || m.wire.wasLateSince(start.Add(-2*usualDelay)) {
			late = lease
		}
		for i, value := range values {
			if value == nil {
				value = missing
			}
			err = errors.Join(err, checks[i](value.(string), late))
		}
		return err
	})
}

func (m *model) values(mget []any) ([]any, error) {
	ctx, cancel := context.WithTimeout(m.ctx, harness.Timeout)
	defer cancel()
	if len(mget) == 2 {
		return []any{text(m.cached.Get(ctx, mget[1].(string)))}, nil
	}
	return m.cached.Do(ctx, mget...).Slice()
}

// catchUp brings the cache up to date. Later reads must see all writes made so far.
//
// To achieve this, catchUp runs a script without keys. The client cannot know which keys such a script has changed. It
// therefore waits for all pending invalidations before it uses the cache again.
func (m *model) catchUp() {
	if m.oldMap {
		require.NoError(m.T, m.WaitReady())
		m.Eventually("a new slot map", func() bool { return m.cached.Refresh(m.ctx) == nil })
		m.oldMap = false
	}
	require.NoError(m.T, m.cached.Eval(slotmesh.Idempotent(m.ctx), "return 1", nil).Err())
	for _, h := range m.keys {
		h.update(func() { h.certain = len(h.writes) - 1 })
	}
}
