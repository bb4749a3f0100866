package slotmeshotel

import (
	"cmp"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/slotmesh/slotmesh/routing"
)

// A series describes one time series of a metric. T is the statistics struct from which the value is read.
// Several series can have the same name if their attributes differ.
type series[T any] struct {
	name, unit, description string
	canDecrease             bool // true if the value can go down as well as up
	attrs                   []attribute.KeyValue
	read                    func(*T) int64
}

var (
	moved = []attribute.KeyValue{attribute.String("slotmesh.redirection", "moved")}
	ask   = []attribute.KeyValue{attribute.String("slotmesh.redirection", "ask")}
)

// clientSeries lists the metrics that describe the client as a whole.
var clientSeries = []series[routing.Stats]{
	{"slotmesh.commands", "{command}", "Commands and transactions sent to nodes, including repeated ones.", false, nil, func(s *routing.Stats) int64 { return s.Commands }},
	{"slotmesh.exchanges", "{exchange}", "Requests to a node whose replies were awaited together.", false, nil, func(s *routing.Stats) int64 { return s.Exchanges }},
	{"slotmesh.redirections", "{redirection}", "Redirects that the client followed.", false, moved, func(s *routing.Stats) int64 { return s.Moved }},
	{"slotmesh.redirections", "{redirection}", "Redirects that the client followed.", false, ask, func(s *routing.Stats) int64 { return s.Asked }},
	{"slotmesh.retries", "{retry}", "Commands that were sent again after a pause.", false, nil, func(s *routing.Stats) int64 { return s.Retries }},
	{"slotmesh.splits", "{command}", "Multi-key commands that were sent key by key during a migration.", false, nil, func(s *routing.Stats) int64 { return s.Splits }},
	{"slotmesh.hedges", "{command}", "Reads that were also sent to a second node.", false, nil, func(s *routing.Stats) int64 { return s.Hedged }},
	{"slotmesh.hedges.won", "{command}", "Reads that a second node answered first.", false, nil, func(s *routing.Stats) int64 { return s.HedgesWon }},
	{"slotmesh.refreshes", "{refresh}", "Loads of the slot map.", false, nil, func(s *routing.Stats) int64 { return s.Refreshes }},
	{"slotmesh.refreshes.failed", "{refresh}", "Failed attempts to load the slot map.", false, nil, func(s *routing.Stats) int64 { return s.RefreshErrors }},
	{"slotmesh.calls.running", "{call}", "Calls in progress.", true, nil, func(s *routing.Stats) int64 { return s.Running }},
	{"slotmesh.calls.waiting", "{call}", "Calls that wait for an unavailable node.", true, nil, func(s *routing.Stats) int64 { return s.Waiting }},
}

// nodeFaults is the name of the metric that counts a node's faults. The metric has one series per kind of fault.
const nodeFaults = "slotmesh.node.faults"

// nodeSeries lists the per-node metrics, except for faults and latency.
var nodeSeries = append([]series[routing.NodeStats]{
	{"slotmesh.node.in_flight", "{call}", "Calls whose replies from the node are outstanding, including abandoned calls.", true, nil, func(n *routing.NodeStats) int64 { return int64(n.InFlight) }},
	{"slotmesh.node.queued", "{call}", "Calls that wait in the client, because the node is busy.", true, nil, func(n *routing.NodeStats) int64 { return int64(n.Queued) }},
	{"slotmesh.node.connections", "{connection}", "Open connections.", true, nil, func(n *routing.NodeStats) int64 { return int64(n.Conns) }},
	{"slotmesh.node.dials", "{dial}", "Attempts to connect, including probes.", false, nil, func(n *routing.NodeStats) int64 { return n.Dials }},
	{"slotmesh.node.dials.failed", "{dial}", "Failed attempts to connect.", false, nil, func(n *routing.NodeStats) int64 { return n.Failures }},
	{"slotmesh.node.redirections", "{redirection}", "Redirects by the node that the client followed.", false, moved, func(n *routing.NodeStats) int64 { return n.Moved }},
	{"slotmesh.node.redirections", "{redirection}", "Redirects by the node that the client followed.", false, ask, func(n *routing.NodeStats) int64 { return n.Asked }},
}, slices.Concat(healthSeries,
	stateSeries("slotmesh.node.breaker", "State of the node's breaker: 1 for the current state, 0 for the others.", "slotmesh.breaker",
		func(n *routing.NodeStats) routing.BreakerState { return n.Breaker },
		routing.BreakerClosed, routing.BreakerOpen, routing.BreakerHalfOpen))...)

var healthSeries = stateSeries("slotmesh.node.health", "Health of the node: 1 for the current state, 0 for the others.", "slotmesh.health",
	func(n *routing.NodeStats) routing.Health { return n.Health },
	routing.NodeUp, routing.NodeSuspect, routing.NodeDown)

// stateSeries returns one series for each possible state of a node. The series of the current state
// has the value 1, and all others have the value 0.
func stateSeries[S interface {
	comparable
	String() string
}](name, text, key string, of func(*routing.NodeStats) S, values ...S) (all []series[routing.NodeStats]) {
	for _, v := range values {
		attrs := []attribute.KeyValue{attribute.String(key, v.String())}
		all = append(all, series[routing.NodeStats]{name, "1", text, true, attrs, func(n *routing.NodeStats) int64 {
			if of(n) == v {
				return 1
			}
			return 0
		}})
	}
	return all
}

// instruments holds the OpenTelemetry instruments that a Metrics reports to.
type instruments struct {
	ints     map[string]metric.Int64Observable
	latency  metric.Float64ObservableGauge
	slots    metric.Float64ObservableGauge // nil if MetricsOptions.HotSlots is false
	cacheAge metric.Float64ObservableGauge
	all      []metric.Observable
}

// make creates the instruments.
func (is *instruments) make(meter metric.Meter, slots bool) (err error) {
	is.ints = make(map[string]metric.Int64Observable)
	for _, s := range slices.Concat(clientSeries, cacheSeries, sharedLoaderSeries) {
		err = cmp.Or(err, is.add(meter, s.name, s.unit, s.description, s.canDecrease))
	}
	for _, s := range loaderSeries {
		err = cmp.Or(err, is.add(meter, s.name, s.unit, s.description, s.canDecrease))
	}
	for _, s := range nodeSeries {
		err = cmp.Or(err, is.add(meter, s.name, s.unit, s.description, s.canDecrease))
	}
	err = cmp.Or(err, is.add(meter, nodeFaults, "{command}", "Commands that the node did not run or did not answer.", false))
	gauge := func(name, unit, text string) metric.Float64ObservableGauge {
		g, failed := meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(text))
		err = cmp.Or(err, failed)
		is.all = append(is.all, g)
		return g
	}
	is.latency = gauge("slotmesh.node.latency", "s", "Quantiles of the time that requests to the node took since the last collection.")
	is.cacheAge = gauge("slotmesh.cache.age", "s", "Average age of the entries in the client-side cache.")
	if slots {
		is.slots = gauge("slotmesh.slot.share", "1", "Share of the busiest slots in all commands.")
	}
	return err
}

// add creates an instrument, unless an instrument with this name already exists.
func (is *instruments) add(meter metric.Meter, name, unit, text string, falls bool) error {
	if is.ints[name] != nil {
		return nil
	}
	var by metric.Int64Observable
	var err error
	if falls {
		by, err = meter.Int64ObservableUpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(text))
	} else {
		by, err = meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(text))
	}
	is.ints[name] = by
	is.all = append(is.all, by)
	return err
}
