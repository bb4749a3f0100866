package main

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// printDetails prints the absolute figures of one workload (cell). It prints a line for each client that did not fail.
func printDetails(w io.Writer, r *result) {
	fmt.Fprintf(w, "\n%s, measured in %s\n", r.Name, formatDuration(r.Took))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "client\tcalls/s\tspread\tp50\tp99\tCPU/call\tallocs/call\tB/call\tpeak MB\t")
	for _, c := range r.Clients {
		if m := c.Median; c.Error == "" {
			fmt.Fprintf(table, "%s\t%s\t%.0f%%\t%s\t%s\t%s\t%.1f\t%s\t%.0f\t\n", c.Client, formatCount(m.PerSec),
				100*spread(c.Rounds), formatDuration(m.P50), formatDuration(m.P99), formatCPU(m.CPU), m.Allocs,
				formatCount(m.Bytes), m.Memory/megabyte)
		}
	}
	_ = table.Flush()
}
