package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
)

// An outcome is the result of a cell. It is zero if the cell has not run.
type outcome struct {
	standings []standing // ours, and then the peers
	err       error
}

// A standing has the laps of one entrant.
type standing struct {
	name    string
	laps    []lap
	dropped bool // see dropHopeless
}

func (s standing) medianRate() float64 { return figures.Median(s.laps, lap.rate) }

func (o outcome) bestPeer() standing { return fastest(o.standings[1:]) }

// ratios divides our throughput and CPU time by those of the best peer.
func (o outcome) ratios() (throughput, cpu figures.Ratio) {
	ours, peer := o.standings[0].laps, o.bestPeer().laps
	return figures.RatioByRound(ours, peer, lap.rate), figures.RatioByRound(ours, peer, lap.cost)
}

// rank orders outcomes from the worst to the best. A failure is worse than any ratio.
func (o outcome) rank() float64 {
	switch {
	case o.err != nil:
		return math.Inf(-1)
	case o.standings == nil:
		return math.Inf(1)
	}
	throughput, _ := o.ratios()
	return throughput.Median
}

// markdown returns the text of a cell of the table.
func (o outcome) markdown() string {
	switch {
	case o.err != nil:
		return "failed"
	case o.standings == nil:
		return ""
	}
	throughput, cpu := o.ratios()
	text := formatRatio(throughput) + " / " + formatRatio(cpu)
	if !throughput.HasInterval() {
		text += " †"
	}
	return text
}

func formatRatio(r figures.Ratio) string {
	text := fmt.Sprintf("%.2f", r.Median)
	switch {
	case !r.IsKnown():
		return "-"
	case r.Median >= 10:
		text = fmt.Sprintf("%.0f", r.Median)
	case r.Median < 0.01:
		text = fmt.Sprintf("%.1g", r.Median)
	}
	if r.IsSignificant() {
		return "**" + text + "**"
	}
	return text
}

// line describes the outcome in one line.
func (o outcome) line() string {
	if o.err != nil {
		return "FAILED: " + o.err.Error()
	}
	throughput, cpu := o.ratios()
	return fmt.Sprintf("throughput %s, CPU time %s, beside %s", throughput, cpu, o.bestPeer().name)
}

// printDetails prints the medians of each entrant. A unit of work is one checked result, such as a key or a message.
func (o outcome) printDetails(w io.Writer) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "client\trounds\tlap\tunits/s\tCPU/unit\tallocs/unit\tbystander's p99\tslot open\t")
	for _, s := range o.standings {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t\n", s.name, len(s.laps),
			figures.Time(figures.Median(s.laps, func(l lap) time.Duration { return l.took })),
			figures.Rate(s.medianRate()), figures.Time(time.Duration(figures.Median(s.laps, lap.cost))),
			figures.Rate(figures.Median(s.laps, func(l lap) float64 { return float64(l.allocs) / float64(l.checked) })),
			figures.Time(figures.Median(s.laps, func(l lap) time.Duration { return l.bystander.p99 })),
			figures.Share(figures.Median(s.laps, func(l lap) float64 { return l.bystander.open })))
	}
	_ = table.Flush()
}

// rank is that of the row's worst cell.
func (r *row) rank() float64 {
	worst := math.Inf(1)
	for _, c := range r.selected() {
		worst = min(worst, c.rank())
	}
	return worst
}

const tableHead = `| Job | Small input | Loopback | Delayed | Large input | Loopback | Delayed |
|---|---|--:|--:|---|--:|--:|`

// printTable prints the rows that have run, the worst first, and then says how to read them.
func (s *survey) printTable(w io.Writer) {
	rows := slices.DeleteFunc(slices.Clone(s.rows), func(r *row) bool { return math.IsInf(r.rank(), 1) })
	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Compare(a.rank(), b.rank()) })
	fmt.Fprintln(w, tableHead)
	for _, r := range rows {
		columns := []string{r.name}
		for size, pair := range r.cells {
			columns = append(columns, r.inputs()[size].describe(r.unit))
			for _, c := range pair {
				columns = append(columns, cmp.Or(c, new(cell)).markdown())
			}
		}
		figures.PrintRow(w, columns)
	}
	s.printLegend(w, "the fastest peer")
}

func (s *survey) printLegend(w io.Writer, peer string) {
	fmt.Fprintf(w, "\nA cell has the throughput and then the CPU time, each divided by that of %s. A bold ratio differs from 1 by more than the noise.\n"+
		"† marks a cell with too few rounds to judge the noise. \"32 ×\" means 32 callers or subscribers. A delayed request is %s to %s late.\n",
		peer, figures.Duration(s.delay), figures.Duration(s.delay+s.jitter))
	if s.server != "" {
		fmt.Fprintf(w, "The servers are %s.\n", s.server)
	}
	if s.seed != 0 {
		fmt.Fprintf(w, "The sizes were drawn with -seed %d.\n", s.seed)
	}
}
