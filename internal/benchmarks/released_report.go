package main

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// A releasedRatio compares the current slotmesh with its last release, for one workload.
type releasedRatio struct {
	current, released *clientResult
	throughput        ratio // current / released
	cpu               ratio // ratio of the processor times; zero if they are unknown
}

// releasedRatio compares the current slotmesh with its last release. It returns false if one of the two has not run
// this workload.
func (r *result) releasedRatio() (releasedRatio, bool) {
	c := releasedRatio{current: r.client(worker.Slotmesh), released: r.client(worker.Released)}
	if c.current == nil || c.released == nil {
		return c, false
	}
	c.throughput = ratioOf(c.current, c.released, perSec)
	if c.current.Median.CPU > 0 && c.released.Median.CPU > 0 {
		c.cpu = ratioOf(c.current, c.released, cpuTime)
	}
	return c, true
}

// printReleased prints a table that compares slotmesh with its last release. The table has a row for each workload
// (cell) that both versions have run.
func printReleased(w io.Writer, results []*result) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	cells := 0
	var perRound, ofLowest geometricMean
	for _, r := range results {
		c, ok := r.releasedRatio()
		if !ok {
			continue
		}
		if cells++; cells == 1 {
			fmt.Fprintln(table, "\nnew / released\tcalls/s\treleased\tratio\tby round\tspread\tCPU/call\treleased\tratio\tlowest 25%\t")
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%.2f\t%.2f\t%.0f%%\t%s\t%s\t%s\t%s\t\n", r.Name,
			formatCount(c.current.Median.PerSec), formatCount(c.released.Median.PerSec),
			c.throughput.ofMedians, c.throughput.perRound,
			100*max(spread(c.current.Rounds), spread(c.released.Rounds)),
			formatCPU(c.current.Median.CPU), formatCPU(c.released.Median.CPU),
			formatRatio(c.cpu.ofMedians), formatRatio(c.cpu.ofLowest))
		perRound.add(c.throughput.perRound)
		ofLowest.add(c.cpu.ofLowest)
	}
	if cells > 1 {
		fmt.Fprintf(table, "geometric mean\t\t\t\t%s\t\t\t\t\t%s\t\n", formatRatio(perRound.value()), formatRatio(ofLowest.value()))
	}
	_ = table.Flush()
	if cells > 0 {
		fmt.Fprintln(w, "\nCPU/call: user and system time of the client's process, less is better; lowest 25%: ratio of the means of the lowest quarter of the rounds.")
	}
}
