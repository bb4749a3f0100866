package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// printDetails prints the figures of one cell, with a line for each client that did not fail.
func printDetails(w io.Writer, r *result) {
	fmt.Fprintf(w, "\n%s, measured in %s\n", r.Name, figures.Duration(r.Took))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "client\tcalls/s\tworst\tspread\tp50\tp99\tCPU/call\tjob/s\tbusy\tservers\tallocs\tB/call\tpeak MB\tslotmesh/this: calls\tCPU\t")
	ours := r.client(worker.Slotmesh).Rounds
	for _, c := range r.Clients {
		if m := c.Median; c.Error == "" {
			fmt.Fprintf(table, "%s\t%s\t%s\t%.0f%%\t%s\t%s\t%s\t%s\t%s\t%s\t%.1f\t%s\t%.0f\t%s\t%s\t\n", c.Client,
				figures.Rate(m.PerSec), figures.Rate(worstRound(c.Rounds)), 100*spread(c.Rounds),
				figures.Time(m.P50), figures.Time(m.P99), figures.Time(m.CPU), figures.Rate(m.JobWork),
				figures.Share(m.Busy), figures.Share(m.ServersBusy), m.Allocs, figures.Count(m.Bytes), m.Memory/megabyte,
				figures.RatioByRound(ours, c.Rounds, perSec), figures.RatioByRound(ours, c.Rounds, cpuTime))
		}
	}
	_ = table.Flush()
}

// summarize compares the throughput of the given clients with that of the best peers, in one sentence.
func summarize(results []*result, clients ...string) string {
	var ratios []figures.Ratio
	for _, r := range results {
		for _, client := range clients {
			if toRival := r.toRival(client); toRival.IsKnown() && !r.Cell.IsPaced() {
				ratios = append(ratios, toRival)
			}
		}
	}
	if len(ratios) == 0 {
		return "No cell compares the throughput with that of a peer."
	}
	slices.SortFunc(ratios, func(a, b figures.Ratio) int { return cmp.Compare(a.Median, b.Median) })
	return fmt.Sprintf("Throughput: %d ratios from %s to %s: %s.", len(ratios), ratios[0], ratios[len(ratios)-1], figures.CountVerdicts(ratios))
}
