package slotmeshotel

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestMetricsShowThreeMastersAndTheOutageOfAFailover(t *testing.T) {
	for _, failure := range []string{"killed", "paused"} {
		t.Run(failure, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newHarness(t, func(s *harness, o *slotmesh.Options) {
					var err error
					o.Addrs = s.Addrs() // so the client asks replicas for the slot map
					o.Trace, err = Events(MetricsOptions{Provider: s.meters})
					require.NoError(t, err)
				})
				s.instrumentMetrics(MetricsOptions{})
				dead := s.Masters()[0]
				health := func(with attrs) float64 { return s.collect().sum("slotmesh.node.health", with) }
				up := func(role string) float64 { return health(attrs{"slotmesh.role": role, "slotmesh.health": "up"}) }
				deadIs := func(state string) float64 {
					return health(attrs{"server.port": s.node(0)["server.port"], "slotmesh.health": state})
				}
				const outage = 6 * time.Second
				requireOutage := func() {
					points := s.collect()["slotmesh.node.unavailable"].Data.(metricdata.Histogram[float64]).DataPoints
					require.Len(t, points, 1)
					require.True(t, has(points[0].Attributes, s.node(0)))
					require.EqualValues(t, 1, points[0].Count)
					require.InDelta(t, outage.Seconds(), points[0].Sum, 1)
				}
				failOver := func() {
					if failure == "killed" {
						require.NoError(t, s.Kill(dead))
					} else {
						require.NoError(t, s.Pause(dead))
					}
					s.call(t, outage, key(0))
					require.EqualValues(t, 2, up("master"))
					require.NoError(t, s.Promote(t.Context(), s.Replicas(dead)[0]))
					s.call(t, 5*time.Second, key(0))
					require.NoError(t, s.client.Refresh(t.Context()))
				}
				require.NoError(t, s.client.Ready(t.Context()))
				require.Equal(t, []float64{3, 3}, []float64{up("master"), up("replica")})

				failOver()
				require.Equal(t, []float64{3, 2}, []float64{up("master"), up("replica")})
				require.EqualValues(t, 3, health(attrs{"slotmesh.role": "master"}))
				requireOutage()
				time.Sleep(5 * time.Minute)
				require.EqualValues(t, 1, deadIs("away"))

				if failure == "paused" { // this one never returns
					time.Sleep(6 * time.Minute)
					require.Zero(t, deadIs("away"))
					return
				}
				require.NoError(t, s.Restart(t.Context(), dead))
				require.NoError(t, s.client.Refresh(t.Context()))
				require.Equal(t, []float64{3, 3, 0}, []float64{up("master"), up("replica"), deadIs("away")})
				requireOutage()
			})
		})
	}
}

func TestDurationsOfBlockingCallsAreMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newHarness(t), t.Context()
		s.instrumentMetrics(MetricsOptions{})
		pop := func(p redis.Pipeliner) error {
			p.Get(ctx, "k")
			p.BLPop(ctx, time.Second, "k")
			return nil
		}
		s.client.BLPop(ctx, time.Second, "k")
		s.client.XRead(ctx, &redis.XReadArgs{Streams: []string{"k", "0"}, Block: time.Second})
		_, _ = s.client.Pipelined(ctx, pop)

		s.client.Get(ctx, "k")
		s.client.XRead(ctx, &redis.XReadArgs{Streams: []string{"block", "0"}, Block: -1})
		s.client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "block", Consumer: "block", Streams: []string{"k", ">"}, Block: -1})
		_, _ = s.client.TxPipelined(ctx, pop)

		const name = "db.client.operation.duration"
		got := s.collect()
		require.EqualValues(t, 3, got.sum(name, attrs{"slotmesh.blocking": true}))
		require.EqualValues(t, 4, got.sum(name, attrs{"slotmesh.blocking": nil}))
		for _, p := range got[name].Data.(metricdata.Histogram[float64]).DataPoints {
			require.Equal(t, p.Sum >= 1, p.Attributes.HasValue("slotmesh.blocking"))
		}
	})
}

func TestNamedLoadersHaveTheirOwnSeries(t *testing.T) {
	s := newHarness(t)
	s.instrumentMetrics(MetricsOptions{})
	for name, ids := range map[string][]int{"": {1}, "users": {1, 2}, "products": {1, 2, 3, 4}} {
		loader, err := slotmesh.NewLoader(s.client, slotmesh.LoaderOptions[int, int]{
			Name: name, TTL: time.Hour, Key: func(id int) string { return name + strconv.Itoa(id) },
			Load: func(context.Context, []int) (map[int]int, error) { return nil, nil },
		})
		require.NoError(t, err)
		_, err = loader.Get(t.Context(), ids)
		require.NoError(t, err)
	}
	got := s.collect()
	for name, loads := range map[any]float64{nil: 1, "users": 2, "products": 4} {
		require.Equal(t, loads, got.sum("slotmesh.loader.loads", attrs{"slotmesh.loader": name}), name)
	}
	require.EqualValues(t, 7, s.client.Stats().Loader.Loads)
}

// A new role begins a new series. If it began with the node's history, an exporter of deltas would send that again.
func TestCountersOfANodeBeginAgainWithItsRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t, func(*harness, *slotmesh.Options) {})
		s.instrumentMetrics(MetricsOptions{})
		first, port := s.Masters()[0], s.node(0)["server.port"]
		redirections := func(role string) float64 {
			return s.collect().sum("slotmesh.node.redirections", attrs{"server.port": port, "slotmesh.role": role})
		}
		s.Fault(clustertest.Fault{
			Match: clustertest.Selector{Addr: first, Command: "get"}, Kind: clustertest.Answer,
			Reply: fmt.Sprintf("-ASK %d %s\r\n", hashtag.Slot(key(0)), s.Masters()[1]),
		})
		require.Equal(t, redis.Nil, s.client.Get(t.Context(), key(0)).Err())
		require.EqualValues(t, 1, redirections("master"))

		for _, next := range []struct{ master, role string }{{s.Replicas(first)[0], "replica"}, {first, "master"}} {
			require.NoError(t, s.Promote(t.Context(), next.master))
			require.NoError(t, s.client.Refresh(t.Context()))
			require.Zero(t, redirections(next.role))
		}
	})
}
