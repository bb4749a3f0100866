package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

const (
	tableHead = `| cell | calls/s | CPU per call | CPU / peer | calls / peer | memory / peer | p99 / peer | goal | CPU / released | calls / released |
|---|--:|--:|--:|--:|--:|--:|---|--:|--:|`

	goalMet = "met"
)

// columns returns the columns of this result's row in the Markdown table.
func (r *result) columns() []string {
	ours := r.median(worker.Slotmesh)
	peer, released := r.toBestPeer(), compareSamples(ours, r.median(worker.Released), r.Cell.Size)
	return []string{
		"`" + r.Name + "`", choose(ours.PerSec > 0, formatCount(ours.PerSec), "-"), formatCPU(ours.CPU),
		formatRatio(peer.cpu), formatRatio(peer.throughput), formatRatio(peer.memory), formatRatio(peer.p99),
		r.verdict() + r.failureNote(), formatRatio(released.cpu), formatRatio(released.throughput),
	}
}

// verdict returns a text that says whether slotmesh meets the goal for this workload. The text is "-" if there is no
// goal, or no result to compare with.
func (r *result) verdict() string {
	g, c := goalOf(r.Cell), r.toBestPeer()
	if g == (goal{}) || c.throughput == 0 {
		return "-"
	}
	if missed := g.missed(c); missed != nil {
		return "not met: " + strings.Join(missed, ", ")
	}
	return goalMet
}

func (r *result) failureNote() string {
	if failed := r.failedClients(); failed != nil {
		return " (failed: " + strings.Join(failed, ", ") + ")"
	}
	return ""
}

// printSummary prints the text below the table.
func printSummary(w io.Writer, results []*result) {
	met, all := 0, 0
	for _, r := range results {
		if goalOf(r.Cell) != (goal{}) {
			all++
		}
		if r.verdict() == goalMet {
			met++
		}
		if r.Cell.OpenLoop {
			printOpenLoop(w, r)
		}
	}
	fmt.Fprintf(w, "\n%d of %d goals are met.\n", met, all)
}

func printOpenLoop(w io.Writer, r *result) {
	fmt.Fprintf(w, "\n`%s` at %s calls/s, p50 / p99 / p99.9:\n\n", r.Name, formatCount(r.Rate))
	for _, c := range r.Clients {
		if m := c.Median; c.Error == "" {
			fmt.Fprintf(w, "- %s: %s / %s / %s\n", c.Client, formatDuration(m.P50), formatDuration(m.P99), formatDuration(m.P999))
		}
	}
}

func printRow(w io.Writer, columns []string) {
	fmt.Fprintln(w, "| "+strings.Join(columns, " | ")+" |")
}
