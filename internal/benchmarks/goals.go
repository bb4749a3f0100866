package main

import (
	"math"
	"runtime"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// A goal says how well slotmesh must perform compared with the best peer in the same run. A peer is a client of
// another project. Each limit applies to the ratio of slotmesh's result to that peer's result. A limit of 0 means no
// limit.
type goal struct {
	cpu        float64 // maximum for the processor time of the client per call
	throughput float64 // minimum for the calls per second
	memory     float64 // maximum for the peak memory
	p99        float64 // upper limit for the 99th percentile of the latency
	noCopyMore bool    // slotmesh must not allocate more copies of a value than the peer
	peers      string  // slotmesh is compared only with peers whose names have this prefix
}

// goalOf returns the goal of a cell. It returns the zero value if the cell has no goal.
func goalOf(c worker.Cell) goal {
	switch {
	case c.OpenLoop:
		return goal{}
	case c.Spin:
		return goal{throughput: 1, peers: "goredis"}
	case c.Procs != runtime.GOMAXPROCS(0):
		return goal{}
	case c.Network != "", c.HasLargeValues() && c.Callers == 1024:
		return goal{cpu: 0.8, throughput: 1, p99: 1}
	case c.IsPipeline():
		return goal{cpu: 0.8, throughput: 1.1, memory: 1, peers: "goredis"}
	case c.IsGetOrSet() && c.HasLargeValues():
		return goal{cpu: 1, throughput: 1, noCopyMore: true}
	case c.Size != 64:
		return goal{}
	case c.IsBatch() && c.Keys <= 1000:
		return goal{cpu: 0.35, throughput: 1.2}
	case c.IsGetOrSet() && c.Callers == 1:
		return goal{cpu: 0.65, throughput: 1.1}
	case c.IsGetOrSet() && c.Callers >= 16:
		return goal{cpu: 0.5, throughput: 1.3}
	}
	return goal{}
}

// comparison has the ratios between slotmesh and another client. An unknown ratio is 0.
type comparison struct {
	cpu, throughput, memory, p99 float64
	// extraCopies estimates how many more copies of a value slotmesh makes than the other client. It is the
	// difference in allocated bytes per call, divided by the size of a value.
	extraCopies float64
}

// compareSamples returns the ratios between two samples. They are rounded to two decimals, so that the goal is
// checked against the same numbers that the table shows.
func compareSamples(ours, theirs worker.Sample, valueSize int) comparison {
	divide := func(field func(worker.Sample) float64) float64 {
		if field(theirs) == 0 || field(ours) == 0 {
			return 0
		}
		return max(1, math.Round(100*field(ours)/field(theirs))) / 100
	}
	return comparison{
		cpu: divide(cpuTime), throughput: divide(perSec), memory: divide(peakMemory), p99: divide(p99),
		extraCopies: (ours.Bytes - theirs.Bytes) / float64(valueSize),
	}
}

// missed returns a description of each limit that is not met. If a ratio is unknown, its limit counts as not met.
func (g goal) missed(c comparison) (limits []string) {
	atMost := func(name string, ratio, limit float64) {
		if limit > 0 && (ratio == 0 || ratio > limit) {
			limits = append(limits, name+" ≤ "+formatRatio(limit))
		}
	}
	atMost("CPU", c.cpu, g.cpu)
	if c.throughput < g.throughput {
		limits = append(limits, "calls ≥ "+formatRatio(g.throughput))
	}
	atMost("memory", c.memory, g.memory)
	atMost("p99", c.p99, g.p99)
	if g.noCopyMore && c.extraCopies >= 0.5 {
		limits = append(limits, "no extra copy")
	}
	return limits
}
