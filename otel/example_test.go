package slotmeshotel_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/redis/go-redis/v9"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	slotmeshotel "github.com/slotmesh/slotmesh/otel"
)

// This example runs a few calls on an in-process cluster, and prints their spans and some metrics.
// A real service would pass its own OpenTelemetry providers, or use the global ones, which are the default.
func Example() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	spans := tracetest.NewInMemoryExporter()
	traces := sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))
	reader := sdkmetric.NewManualReader()
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))

	events, err := slotmeshotel.Events(slotmeshotel.MetricsOptions{Provider: meters})
	if err != nil {
		log.Fatal(err)
	}
	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs()}, func(o *slotmesh.Options) {
		o.Trace = events
	})
	defer client.Close()
	slotmeshotel.InstrumentTracing(client, slotmeshotel.TracingOptions{Provider: traces})
	metrics, err := slotmeshotel.InstrumentMetrics(client, slotmeshotel.MetricsOptions{Provider: meters})
	if err != nil {
		log.Fatal(err)
	}
	defer metrics.Unregister()

	request, span := traces.Tracer("example").Start(ctx, "GET /orders/42")
	client.Set(request, "order:42", "a book", 0)
	client.MGet(request, "order:42", "order:43", "order:44")
	client.LPush(request, "order:42", "a pen")
	span.End()

	for _, s := range spans.GetSpans() {
		if s.Name != "dial" {
			fmt.Printf("%s: %s\n", s.Name, strings.TrimSpace(s.Status.Code.String()+" "+s.Status.Description))
		}
	}
	var collected metricdata.ResourceMetrics
	if err := reader.Collect(ctx, &collected); err != nil {
		log.Fatal(err)
	}
	for _, m := range collected.ScopeMetrics[0].Metrics {
		if m.Name == "slotmesh.calls.running" || m.Name == "slotmesh.retries" {
			fmt.Println(m.Name, m.Data.(metricdata.Sum[int64]).DataPoints[0].Value)
		}
	}
	// Output:
	// set: Unset
	// mget: Unset
	// lpush: Error WRONGTYPE
	// GET /orders/42: Unset
	// slotmesh.retries 0
	// slotmesh.calls.running 0
}
