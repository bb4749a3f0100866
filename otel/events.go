package slotmeshotel

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// Events returns callbacks that count events. Assign the result to slotmesh.Options.Trace, or combine it with another Trace
// by calling Trace.With. Events uses only o.Provider and o.Attributes.
//
// A call counts as slow after 100 ms. To change this threshold, set SlowAfter on the result.
func Events(o MetricsOptions) (*routing.Trace, error) {
	c := eventInstruments{meter: o.meter(), attrs: o.Attributes}
	changes := c.counter("slotmesh.node.changes", "{change}", "Changes of a node's health.")
	unavailable := c.seconds("slotmesh.node.unavailable", "How long nodes were unavailable until they were up again or replaced.")
	breakers := c.counter("slotmesh.node.breaker.changes", "{change}", "Changes of the state of a node's breaker.")
	maps := c.counter("slotmesh.map.changes", "{change}", "Changes of the slot map.")
	refreshes := c.seconds("slotmesh.refresh.duration", "How long it took to load the slot map.")
	slow := c.counter("slotmesh.calls.slow", "{call}", "Slow calls.")
	if c.err != nil {
		return nil, c.err
	}
	history := &nodeHistory{roles: make(roles), outages: make(map[nodeKey]*outage)}
	changedTo := func(to routing.Health, n routing.NodeChange) {
		if to != routing.NodeUp {
			history.noteUnavailable(n)
		}
		changes(c.with(c.node(n.Addr, history.role(n.Addr)), attribute.String("slotmesh.health", to.String())))
	}
	return &routing.Trace{
		Suspect:  func(n routing.NodeChange) { changedTo(routing.NodeSuspect, n) },
		NodeDown: func(n routing.NodeChange) { changedTo(routing.NodeDown, n) },
		NodeUp: func(n routing.NodeChange) {
			changedTo(routing.NodeUp, n)
			if recorded := history.noteUp(n); !recorded {
				unavailable(n.Down.Seconds(), c.with(c.node(n.Addr, history.role(n.Addr))))
			}
		},
		Breaker: func(b routing.BreakerChange) {
			breakers(c.with(c.node(b.Addr, history.role(b.Addr)), attribute.String("slotmesh.breaker", b.To.String())))
		},
		MapChanged: func(d slotmap.Delta) {
			maps(c.with(nil))
			for _, o := range history.noteMap(d) {
				unavailable(o.took.Seconds(), c.with(c.node(o.addr, o.role)))
			}
		},
		Refresh: func(r routing.Refresh) {
			if r.Err != nil {
				refreshes(r.Took.Seconds(), c.with(nil, semconv.ErrorTypeKey.String(errorType(r.Err))))
				return
			}
			refreshes(r.Took.Seconds(), c.with(nil))
		},
		Slow: func(s routing.Slow) {
			slow(c.with([]attribute.KeyValue{semconv.DBSystemNameRedis, semconv.DBOperationName(s.Op)}))
		},
	}, nil
}

// eventInstruments creates the instruments of Events.
type eventInstruments struct {
	meter metric.Meter
	attrs []attribute.KeyValue
	err   error // first error from creating an instrument
}

// counter creates a counter and returns a function that increments it.
func (c *eventInstruments) counter(name, unit, text string) func(metric.MeasurementOption) {
	by, err := c.meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(text))
	c.err = cmp.Or(c.err, err)
	return func(with metric.MeasurementOption) { by.Add(context.Background(), 1, with) }
}

// seconds creates a histogram. The returned function records a duration in it.
func (c *eventInstruments) seconds(name, text string) func(float64, metric.MeasurementOption) {
	by, err := c.meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(text),
		metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300))
	c.err = cmp.Or(c.err, err)
	return func(s float64, with metric.MeasurementOption) { by.Record(context.Background(), s, with) }
}

// node returns the attributes for a node. They are the same attributes as in Metrics.
func (c *eventInstruments) node(addr, role string) []attribute.KeyValue {
	return observer{}.forNode(addr, role).attrs
}

// with combines the common attributes with the attributes of one measurement.
func (c *eventInstruments) with(first []attribute.KeyValue, more ...attribute.KeyValue) metric.MeasurementOption {
	attrs := append(c.attrs[:len(c.attrs):len(c.attrs)], first...)
	return metric.WithAttributes(append(attrs, more...)...)
}
