package ecosystem

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/slotmesh/slotmesh/clustertest"
)

// The cluster is in memory, so a socket would not reach it.
func TestRedisotelOfGoRedisWorksThroughTheClusterBridgeWithoutANetwork(t *testing.T) {
	var lookups atomic.Int64
	defer func(old *net.Resolver) { net.DefaultResolver = old }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		lookups.Add(1)
		return nil, errors.New("this test has no name server")
	}}
	client := clustertest.Start(t, clustertest.Config{InMemory: true}).Client(t)
	rdb := redis.NewClusterClient(client.RedisClusterOptions())
	defer rdb.Close()

	spans, reader := tracetest.NewSpanRecorder(), metric.NewManualReader()
	tracers := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	require.NoError(t, redisotel.InstrumentTracing(rdb, redisotel.WithTracerProvider(tracers)))
	require.NoError(t, redisotel.InstrumentMetrics(rdb, redisotel.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader)))))

	ctx, request := tracers.Tracer("test").Start(t.Context(), "request")
	require.NoError(t, rdb.MSet(ctx, "a", 1, "b", 2).Err())
	_, err := rdb.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Get(ctx, "a").Err() })
	require.NoError(t, err)
	var children []string
	for _, span := range spans.Ended() {
		if span.Parent().Equal(request.SpanContext()) {
			children = append(children, span.Name())
		}
	}
	require.Equal(t, []string{"mset", "redis.pipeline get"}, children)

	var collected metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(ctx, &collected))
	var names []string
	for _, scope := range collected.ScopeMetrics {
		for _, m := range scope.Metrics {
			names = append(names, m.Name)
		}
	}
	require.Subset(t, names, []string{"db.client.connections.usage", "db.client.connections.use_time"})
	require.Zero(t, lookups.Load())
}
