package slotmeshotel

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

func (s *harness) instrumentMetrics(o MetricsOptions) *Metrics {
	s.t.Helper()
	o.Provider = s.meters
	m, err := InstrumentMetrics(s.client, o)
	require.NoError(s.t, err)
	return m
}

// node returns the attributes of the i-th master.
func (s *harness) node(i int) attrs {
	host, port, _ := net.SplitHostPort(s.Masters()[i])
	n, _ := strconv.ParseInt(port, 10, 64)
	return attrs{"server.address": host, "server.port": n, "slotmesh.role": "master"}
}

// with returns a copy of these attributes with one more attribute.
func (a attrsOf) with(k string, v any) attrs {
	more := attrs{k: v}
	maps.Copy(more, a)
	return more
}

type attrsOf attrs

func TestMetricsMatchStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentMetrics(MetricsOptions{Attributes: []attribute.KeyValue{attribute.String("client", "one")}})
		for i := range 64 {
			require.NoError(t, s.client.Set(t.Context(), key(0)+strconv.Itoa(i%2), i, 0).Err())
		}
		require.NoError(t, s.Migrate(t.Context(), 6000, s.Masters()[2]))
		require.NoError(t, s.client.Set(t.Context(), key(1), 1, 0).Err())

		got, stats := s.collect(), s.client.Stats()
		one := attrs{"client": "one"}
		require.EqualValues(t, stats.Commands, got.sum("slotmesh.commands", one))
		require.EqualValues(t, 66, got.sum("slotmesh.commands", one), "one of them was redirected")
		require.EqualValues(t, stats.Exchanges, got.sum("slotmesh.exchanges", one))
		require.EqualValues(t, 1, got.sum("slotmesh.redirections", attrs{"slotmesh.redirection": "moved"}))
		require.EqualValues(t, 0, got.sum("slotmesh.redirections", attrs{"slotmesh.redirection": "ask"}))
		require.Zero(t, got.sum("slotmesh.calls.running", nil))
		_, n := got.sumAndCount("slotmesh.node.connections", one)
		require.Equal(t, len(stats.Nodes), n)
		for i := range s.Masters() {
			var of routing.NodeStats
			for _, n := range stats.Nodes {
				if n.Addr == s.Masters()[i] && !n.Replica {
					of = n
				}
			}
			node := s.node(i)
			require.EqualValues(t, of.Dials, got.sum("slotmesh.node.dials", node))
			require.EqualValues(t, of.Conns, got.sum("slotmesh.node.connections", node))
			require.Zero(t, got.sum("slotmesh.node.in_flight", node))
			require.EqualValues(t, of.Moved, got.sum("slotmesh.node.redirections", attrsOf(node).with("slotmesh.redirection", "moved")))
			require.EqualValues(t, of.Faults[routing.FaultMoved], got.sum("slotmesh.node.faults", attrsOf(node).with("slotmesh.fault", "MOVED")))
		}
		require.EqualValues(t, 1, got.sum("slotmesh.node.faults", s.node(1)))
	})
}

// The client must create exactly the instruments that the package documentation lists.
func TestOnlyDocumentedInstrumentsExist(t *testing.T) {
	s := newHarness(t)
	s.instrumentMetrics(MetricsOptions{HotSlots: true})
	require.NoError(t, s.Migrate(t.Context(), 0, s.Masters()[2]))
	s.callUntilMeasured()
	var names []string
	for name, m := range s.collect() {
		require.NotEmpty(t, m.Unit, name)
		require.NotEmpty(t, m.Description, name)
		names = append(names, name)
	}
	require.ElementsMatch(t, []string{
		"db.client.operation.duration",
		"slotmesh.commands", "slotmesh.exchanges", "slotmesh.redirections", "slotmesh.retries", "slotmesh.splits",
		"slotmesh.hedges", "slotmesh.hedges.won", "slotmesh.refreshes", "slotmesh.refreshes.failed",
		"slotmesh.calls.running", "slotmesh.calls.waiting", "slotmesh.slot.share",
		"slotmesh.node.in_flight", "slotmesh.node.queued", "slotmesh.node.connections", "slotmesh.node.dials", "slotmesh.node.dials.failed",
		"slotmesh.node.redirections", "slotmesh.node.faults", "slotmesh.node.health", "slotmesh.node.breaker", "slotmesh.node.latency",
	}, names)
}

// Each possible state has its own time series. The value of the series is 1 while the node is in that state, and 0
// otherwise.
func TestHealthAndBreakerHaveOneSeriesPerState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentMetrics(MetricsOptions{})
		require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
		is := func(name, key string, states ...string) (which []string) {
			got := s.collect()
			for _, state := range states {
				value, n := got.sumAndCount(name, attrsOf(s.node(0)).with(key, state))
				require.Equal(t, 1, n, state)
				if value == 1 {
					which = append(which, state)
				}
			}
			return which
		}
		health := func() []string { return is("slotmesh.node.health", "slotmesh.health", "up", "suspect", "away") }
		breaker := func() []string {
			return is("slotmesh.node.breaker", "slotmesh.breaker", "closed", "open", "half-open")
		}
		require.Equal(t, []string{"up"}, health())
		require.Equal(t, []string{"closed"}, breaker())

		require.NoError(t, s.Pause(s.Masters()[0]))
		s.call(t, 450*time.Millisecond, key(0))
		require.Equal(t, []string{"suspect"}, health())
		require.NoError(t, s.Resume(s.Masters()[0]))
		s.call(t, time.Second, key(0))
		require.Equal(t, []string{"up"}, health())

		require.NoError(t, s.Kill(s.Masters()[0]))
		s.call(t, time.Second, key(0))
		require.Equal(t, []string{"away"}, health())
		require.NotEqual(t, []string{"closed"}, breaker())
		require.Positive(t, s.collect().sum("slotmesh.node.dials.failed", s.node(0)))
	})
}

// call reads a key. The argument `most` is the timeout.
func (s *harness) call(t *testing.T, most time.Duration, key string) {
	ctx, cancel := context.WithTimeout(t.Context(), most)
	defer cancel()
	_ = s.client.Get(ctx, key).Err()
}

// callUntilMeasured sends commands to slot 0 until the master of that slot has a new latency sample. One command
// may not be enough, because the client measures at most one call in 16.
func (s *harness) callUntilMeasured() {
	s.t.Helper()
	measured := func() (n int64) {
		for _, node := range s.client.Stats().Nodes {
			n += node.Latency.Count()
		}
		return n
	}
	for before, n := measured(), 0; measured() == before; n++ {
		require.Less(s.t, n, 100)
		for range 200 {
			require.NoError(s.t, s.client.Set(s.t.Context(), key(0), "text", 0).Err())
		}
	}
}

// No latency is reported for a node without new samples.
func TestLatencyCoversTimeSinceLastCollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentMetrics(MetricsOptions{})
		load := func(latency time.Duration) collected {
			require.NoError(t, s.Latency(s.Masters()[0], latency))
			s.callUntilMeasured()
			return s.collect()
		}
		for _, latency := range []time.Duration{50 * time.Millisecond, time.Millisecond, 10 * time.Millisecond} {
			got := load(latency)
			for _, q := range []float64{0.5, 0.95, 0.99} {
				value := got.sum("slotmesh.node.latency", attrsOf(s.node(0)).with("slotmesh.quantile", q))
				require.InEpsilon(t, latency.Seconds(), value, 0.26)
			}
		}
		_, n := s.collect().sumAndCount("slotmesh.node.latency", nil)
		require.Zero(t, n)
	})
}

func TestDurationIncludesWaitsAndHasErrorType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentMetrics(MetricsOptions{})
		require.NoError(t, s.client.Incr(t.Context(), key(0)).Err()) // opens the connection for the calls below
		require.NoError(t, s.Latency(s.Masters()[0], 20*time.Millisecond))
		require.NoError(t, s.client.Set(t.Context(), key(0), "text", 0).Err())
		require.ErrorIs(t, s.client.Get(t.Context(), "nothing").Err(), redis.Nil)
		require.Error(t, s.client.LPush(t.Context(), key(0), 1).Err())
		p := s.client.Pipeline()
		p.Get(t.Context(), key(0))
		p.Get(t.Context(), key(0))
		_, err := p.Exec(t.Context())
		require.NoError(t, err)

		got := s.collect()
		const name = "db.client.operation.duration"
		require.Equal(t, "s", got[name].Unit)
		require.EqualValues(t, 5, got.sum(name, attrs{"db.system.name": "redis"}))
		require.EqualValues(t, 1, got.sum(name, attrs{"db.operation.name": "PIPELINE get"}))
		require.EqualValues(t, 1, got.sum(name, attrs{"db.operation.name": "get", "error.type": nil}), "redis.Nil is not an error")
		require.EqualValues(t, 1, got.sum(name, attrs{"db.operation.name": "lpush", "error.type": "WRONGTYPE", "db.response.status_code": "WRONGTYPE"}))
		for _, p := range got[name].Data.(metricdata.Histogram[float64]).DataPoints {
			if has(p.Attributes, attrs{"db.operation.name": "set"}) {
				require.InDelta(t, 0.02, p.Sum, 0.001)
			}
		}
	})
}

func TestNumberOfDurationSeriesIsLimited(t *testing.T) {
	meters := sdkmetric.NewMeterProvider()
	d, err := newDurations(meters.Meter(scope), nil, &(&Metrics{}).unregistered)
	require.NoError(t, err)
	for i := range 2 * maxCachedCalls {
		d.options(call{name: fmt.Sprint("made up ", i)})
	}
	require.LessOrEqual(t, len(*d.cached.Load()), maxCachedCalls+1)
	require.Zero(t, testing.AllocsPerRun(10, func() { d.options(call{name: "one more"}) }))
	require.Equal(t, "_OTHER", asMap(d.attrsOf(call{kind: other}))["db.operation.name"])
}

// Recording a duration must not allocate, whether the provider is active or not.
func TestDurationsAllocateNothing(t *testing.T) {
	measured := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
	for name, meter := range map[string]MetricsOptions{
		"measured": {Provider: measured}, "not measured": {Provider: noop.NewMeterProvider()},
	} {
		d, err := newDurations(meter.meter(), nil, &(&Metrics{}).unregistered)
		require.NoError(t, err)
		process := d.ProcessHook(func(context.Context, redis.Cmder) error { return nil })
		cmd := redis.NewStringCmd(t.Context(), "get", "k")
		require.Zero(t, testing.AllocsPerRun(100, func() { _ = process(t.Context(), cmd) }), name)
	}
}

// After Unregister, no more metrics are recorded. The test also checks that metrics can still be collected if the
// client is closed without Unregister.
func TestUnregisterStopsMeasurement(t *testing.T) {
	s := newHarness(t)
	m := s.instrumentMetrics(MetricsOptions{})
	require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
	require.NotEmpty(t, s.collect())
	require.NoError(t, m.Unregister())
	require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
	got := s.collect()
	require.NotContains(t, got, "slotmesh.commands")
	require.LessOrEqual(t, got.sum("db.client.operation.duration", nil), 1.0)

	s.instrumentMetrics(MetricsOptions{NoDurations: true})
	require.NoError(t, s.client.Close())
	require.Contains(t, s.collect(), "slotmesh.commands")
}

func TestConcurrentCollections(t *testing.T) {
	s := newHarness(t)
	s.instrumentMetrics(MetricsOptions{})
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for range 20 {
				_ = s.client.Get(context.Background(), key(0)).Err()
				var got metricdata.ResourceMetrics
				if err := s.reader.Collect(context.Background(), &got); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
}

func TestEventsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t, func(s *harness, o *slotmesh.Options) {
			var err error
			o.Trace, err = Events(MetricsOptions{Provider: s.meters, Attributes: []attribute.KeyValue{attribute.String("client", "one")}})
			require.NoError(t, err)
		})
		require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
		require.NoError(t, s.Kill(s.Masters()[0]))
		begun := time.Now()
		s.call(t, 2*time.Second, key(0))
		require.NoError(t, s.Restart(t.Context(), s.Masters()[0]))
		s.call(t, 10*time.Second, key(0))
		s.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "cluster slots"}, Kind: clustertest.Answer, Reply: "-ERR no\r\n", Count: -1})
		require.Error(t, s.client.Refresh(t.Context()))

		got := s.collect()
		node := attrsOf(s.node(0))
		require.EqualValues(t, 1, got.sum("slotmesh.node.changes", node.with("slotmesh.health", "away")))
		require.EqualValues(t, 1, got.sum("slotmesh.node.changes", node.with("slotmesh.health", "up")))
		require.Positive(t, got.sum("slotmesh.node.breaker.changes", node.with("slotmesh.breaker", "open")))
		require.EqualValues(t, 1, got.sum("slotmesh.map.changes", attrs{"client": "one"}))
		require.Positive(t, got.sum("slotmesh.calls.slow", attrs{"db.operation.name": "get", "db.system.name": "redis"}))
		require.Positive(t, got.sum("slotmesh.refresh.duration", attrs{"error.type": nil}))
		require.Positive(t, got.sum("slotmesh.refresh.duration", attrs{"error.type": "ERR"}))
		down := got["slotmesh.node.unavailable"].Data.(metricdata.Histogram[float64]).DataPoints
		require.Len(t, down, 1)
		require.InDelta(t, time.Since(begun).Seconds(), down[0].Sum, 1)
	})
}

func TestProviderErrorsAreReturned(t *testing.T) {
	s := newHarness(t)
	_, err := InstrumentMetrics(s.client, MetricsOptions{Provider: failingProvider{}})
	require.ErrorContains(t, err, "no more")
	_, err = Events(MetricsOptions{Provider: failingProvider{}})
	require.ErrorContains(t, err, "no more")
}
