package admin

import (
	"cmp"
	"context"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// Metrics has the figures of all nodes.
type Metrics struct {
	At       time.Time     `json:"at"`
	Interval time.Duration `json:"interval_ns"` // the period over which the rates were computed
	Nodes    []NodeMetrics `json:"nodes"`       // sorted by address

	// Total is the sum over the masters. Replicas are left out, because their keys and writes would be counted twice.
	Total Usage `json:"total"`
}

// NodeMetrics holds the measurements of one node. They are zero if the field Error is set.
type NodeMetrics struct {
	Node
	Usage

	RoundTrip time.Duration `json:"round_trip_ns"` // time of a PING from this process

	// TopSlots lists the ten slots that use the most CPU time on a master. If the server does not track CPU time, it
	// lists the ten slots with the most keys. TopSlots is empty if the server lacks CLUSTER SLOT-STATS.
	TopSlots []SlotStats `json:"top_slots,omitempty"`
}

// Usage has the metrics of one node, or the sums over several nodes.
type Usage struct {
	Connections  int64 `json:"connections"`
	Keys         int64 `json:"keys"`
	MemoryBytes  int64 `json:"memory_bytes"`  // allocated by the server
	ProcessBytes int64 `json:"process_bytes"` // memory of the whole process; often stays high after keys were deleted or moved
	MaxMemory    int64 `json:"max_memory"`    // in bytes; 0 means no limit

	Counters  Counters `json:"counters"`   // since the server started
	PerSecond Counters `json:"per_second"` // zero for a node that has just appeared or restarted
}

// Counters holds cumulative counters, or their rates per second.
type Counters struct {
	Commands       float64 `json:"commands"`
	CommandSeconds float64 `json:"command_seconds"` // time spent in commands
	CPUSeconds     float64 `json:"cpu_seconds"`
	Hits           float64 `json:"hits"`
	Misses         float64 `json:"misses"`
	Evictions      float64 `json:"evictions"`
	Expirations    float64 `json:"expirations"`
	BytesIn        float64 `json:"bytes_in"`
	BytesOut       float64 `json:"bytes_out"`
}

// SlotStats has the counters of a slot. Counting starts when the current master becomes the owner of the slot.
type SlotStats struct {
	Slot       uint16  `json:"slot"`
	Keys       int64   `json:"keys"`
	CPUSeconds float64 `json:"cpu_seconds"`
	BytesIn    int64   `json:"bytes_in"`
	BytesOut   int64   `json:"bytes_out"`
}

// HitRate returns the fraction of reads that found their key, or 0 without reads.
func (c Counters) HitRate() float64 { return c.Hits / cmp.Or(c.Hits+c.Misses, 1) }

// Latency returns the mean time of a command inside the server.
func (c Counters) Latency() time.Duration {
	return time.Duration(c.CommandSeconds / cmp.Or(c.Commands, 1) * float64(time.Second))
}

// combine applies f to each pair of fields.
func (c Counters) combine(d Counters, f func(x, y float64) float64) Counters {
	return Counters{
		f(c.Commands, d.Commands), f(c.CommandSeconds, d.CommandSeconds), f(c.CPUSeconds, d.CPUSeconds),
		f(c.Hits, d.Hits), f(c.Misses, d.Misses), f(c.Evictions, d.Evictions), f(c.Expirations, d.Expirations),
		f(c.BytesIn, d.BytesIn), f(c.BytesOut, d.BytesOut),
	}
}

func (u *Usage) add(v Usage) {
	sum := func(x, y float64) float64 { return x + y }
	u.Connections += v.Connections
	u.Keys += v.Keys
	u.MemoryBytes += v.MemoryBytes
	u.ProcessBytes += v.ProcessBytes
	u.MaxMemory += v.MaxMemory
	u.Counters, u.PerSecond = u.Counters.combine(v.Counters, sum), u.PerSecond.combine(v.PerSecond, sum)
}

// Bounds on the interval over which Metrics computes rates.
const (
	minRateInterval = 500 * time.Millisecond
	maxRateInterval = 5 * time.Minute
)

// Metrics collects the metrics of all nodes. Rates cover the time since the previous call, if that was in the last five
// minutes. They cover at least half a second, for which Metrics waits if necessary.
func (a *Admin) Metrics(ctx context.Context) (*Metrics, error) {
	before := a.lastReading.Load()
	if before == nil || time.Since(before.at) > maxRateInterval {
		c, err := a.look(ctx)
		if err != nil {
			return nil, failed("metrics", err)
		}
		_, before = measure(ctx, c, nil)
	}
	_ = sleep.For(ctx, minRateInterval-time.Since(before.at)) // if ctx ends, a.look below returns the error
	c, err := a.look(ctx)
	if err != nil {
		return nil, failed("metrics", err)
	}
	m, now := measure(ctx, c, before)
	_ = retry.Each(c.Nodes, func(i int, n *survey.Node) error {
		m.Nodes[i].TopSlots = topSlots(ctx, n)
		return nil
	})
	if err := ctx.Err(); err != nil {
		return nil, failed("metrics", err)
	}
	a.lastReading.Store(now)
	return m, nil
}
