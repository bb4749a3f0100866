package admin

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// A reading has the counters of all nodes at one moment.
type reading struct {
	at time.Time
	// counters is indexed by node ID and run ID. A restart resets a node's counters, so comparing values from before
	// and after a restart would give negative rates. The run ID prevents this comparison, because it changes with each
	// restart.
	counters map[string]Counters
}

// measure returns the metrics without TopSlots. If `before` is nil, they have no rates.
func measure(ctx context.Context, c *survey.Cluster, before *reading) (*Metrics, *reading) {
	now := &reading{at: time.Now(), counters: map[string]Counters{}}
	before = cmp.Or(before, &reading{at: now.at})
	m := &Metrics{At: now.at, Interval: now.at.Sub(before.at), Nodes: make([]NodeMetrics, len(c.Nodes))}
	_ = retry.Each(c.Nodes, func(i int, n *survey.Node) error {
		m.Nodes[i].Node = describeNode(c, n)
		if err := m.Nodes[i].read(ctx, n); err != nil {
			m.Nodes[i].Error = err.Error()
		}
		return nil
	})
	for i, n := range c.Nodes {
		node, process := &m.Nodes[i], n.ID+n.Info["run_id"]
		if node.Error != "" {
			continue
		}
		now.counters[process] = node.Counters
		if old, known := before.counters[process]; known && m.Interval > 0 {
			node.PerSecond = node.Counters.combine(old, func(x, y float64) float64 { return max(0, x-y) / m.Interval.Seconds() })
		}
		if n.IsMaster() {
			m.Total.add(node.Usage)
		}
	}
	return m, now
}

// read fetches fresh counters from n. It does not use the counters in n.Info, because they can be several seconds old:
// a survey ends only when its slowest node has answered.
func (m *NodeMetrics) read(ctx context.Context, n *survey.Node) error {
	if n.Err != nil {
		return n.Err
	}
	replies, err := n.All(ctx, link.Cmd{"INFO", "stats"}, link.Cmd{"INFO", "cpu"}, link.Cmd{"INFO", "commandstats"})
	if err != nil {
		return err
	}
	start := time.Now()
	if err := n.Run(ctx, "PING"); err != nil && !link.Refused(err, "MASTERDOWN", "MISCONF") {
		return err
	}
	m.RoundTrip = time.Since(start)
	m.Usage = Usage{
		Connections: n.Info.Int("connected_clients"), Keys: n.Info.Keys(),
		MemoryBytes: n.Info.Int("used_memory"), ProcessBytes: n.Info.Int("used_memory_rss"), MaxMemory: n.Info.Int("maxmemory"),
		Counters: countersOf(survey.ParseInfo(strings.Join(link.Reply{List: replies}.Strings(), "\n"))),
	}
	return nil
}

func countersOf(info survey.Info) Counters {
	var microseconds float64
	for name := range info {
		if strings.HasPrefix(name, "cmdstat_") {
			microseconds += info.Parts(name).Float("usec")
		}
	}
	return Counters{
		Commands:       info.Float("total_commands_processed"),
		CommandSeconds: microseconds / 1e6,
		CPUSeconds:     info.Float("used_cpu_sys") + info.Float("used_cpu_user"),
		Hits:           info.Float("keyspace_hits"),
		Misses:         info.Float("keyspace_misses"),
		Evictions:      info.Float("evicted_keys"),
		Expirations:    info.Float("expired_keys"),
		BytesIn:        info.Float("total_net_input_bytes"),
		BytesOut:       info.Float("total_net_output_bytes"),
	}
}

func topSlots(ctx context.Context, n *survey.Node) (slots []SlotStats) {
	const count = 10
	if !n.Up() || len(n.Slots) == 0 {
		return nil
	}
	reply, err := n.Do(ctx, sample.BusiestSlots(count)...)
	if link.Refused(err, "ERR") && !link.Unknown(err) {
		reply, _ = n.Do(ctx, "CLUSTER", "SLOT-STATS", "ORDERBY", "key-count", "LIMIT", count)
	}
	for slot, stats := range sample.SlotStats(reply) {
		slots = append(slots, SlotStats{
			Slot: slot, Keys: stats.Field("key-count").Int, CPUSeconds: float64(stats.Field("cpu-usec").Int) / 1e6,
			BytesIn: stats.Field("network-bytes-in").Int, BytesOut: stats.Field("network-bytes-out").Int,
		})
	}
	return slots
}
