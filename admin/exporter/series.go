package exporter

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slotmesh/slotmesh/admin"
)

type node = admin.NodeMetrics

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("slotmesh_"+name, help, labels, nil)
}

func perNode(name, help string) *prometheus.Desc { return describe("node_"+name, help, "id") }

var (
	clusterUp     = describe("cluster_up", "Whether any node of the cluster has answered.")
	clusterStatus = describe("cluster_status", "Health of the cluster: 0 ok, 1 warning, 2 critical.")
	findings      = describe("cluster_findings", "Number of findings.", "severity", "code")
	nodeInfo      = describe("node_info", "Facts about the node.", "id", "addr", "role", "master_id", "server")
	nodeUp        = perNode("up", "Whether the node has answered.")
	lacksData     = perNode("lacks_data", "Whether the node is a replica that has dropped commands, or has fewer keys than its master.")
)

var nodeSeries = []struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*node) float64
}{
	{perNode("slots", "Slots that the node owns."), gauge, countSlots},
	{perNode("keys", "Stored keys."), gauge, func(n *node) float64 { return float64(n.Keys) }},
	{perNode("connections", "Connected clients."), gauge, func(n *node) float64 { return float64(n.Connections) }},
	{perNode("memory_bytes", "Allocated memory."), gauge, func(n *node) float64 { return float64(n.MemoryBytes) }},
	{perNode("process_bytes", "Size of the process."), gauge, func(n *node) float64 { return float64(n.ProcessBytes) }},
	{perNode("max_memory_bytes", "Memory limit, or 0."), gauge, func(n *node) float64 { return float64(n.MaxMemory) }},
	{perNode("lag_bytes", "How far a replica is behind."), gauge, func(n *node) float64 { return float64(n.Lag) }},
	{perNode("round_trip_seconds", "Time of a PING."), gauge, func(n *node) float64 { return n.RoundTrip.Seconds() }},
	{perNode("commands_total", "Executed commands."), counter, func(n *node) float64 { return n.Counters.Commands }},
	{perNode("command_seconds_total", "Time in commands."), counter, func(n *node) float64 { return n.Counters.CommandSeconds }},
	{perNode("cpu_seconds_total", "CPU time."), counter, func(n *node) float64 { return n.Counters.CPUSeconds }},
	{perNode("hits_total", "Reads of existing keys."), counter, func(n *node) float64 { return n.Counters.Hits }},
	{perNode("misses_total", "Reads of missing keys."), counter, func(n *node) float64 { return n.Counters.Misses }},
	{perNode("evictions_total", "Evicted keys."), counter, func(n *node) float64 { return n.Counters.Evictions }},
	{perNode("expirations_total", "Expired keys."), counter, func(n *node) float64 { return n.Counters.Expirations }},
	{perNode("received_bytes_total", "Network input."), counter, func(n *node) float64 { return n.Counters.BytesIn }},
	{perNode("sent_bytes_total", "Network output."), counter, func(n *node) float64 { return n.Counters.BytesOut }},
}

func countSlots(n *node) (slots float64) {
	for _, r := range n.Slots {
		slots += float64(r.Len())
	}
	return slots
}
