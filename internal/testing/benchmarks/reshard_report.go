package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// reshardResult has all rounds of one client.
type reshardResult struct {
	client worker.Client
	rounds []reshardRound
}

type reshardRound struct {
	took time.Duration // time until all slots had moved
	worker.TrafficReport
}

// summary combines all rounds into one. Errors and wrong values are added up. All other figures are medians.
func (r *reshardResult) summary() reshardRound {
	s := reshardRound{took: figures.Median(r.rounds, func(r reshardRound) time.Duration { return r.took })}
	s.Calls = figures.Median(r.rounds, func(r reshardRound) int64 { return r.Calls })
	s.P50 = figures.Median(r.rounds, func(r reshardRound) time.Duration { return r.P50 })
	s.Slowest = figures.Median(r.rounds, func(r reshardRound) time.Duration { return r.Slowest })
	s.Errors = make(map[string]int64)
	for _, round := range r.rounds {
		s.Wrong += round.Wrong
		for text, n := range round.Errors {
			s.Errors[text] += n
		}
	}
	return s
}

// formatErrors lists errors with their counts, the most frequent first.
func formatErrors(errors map[string]int64) string {
	texts := slices.SortedFunc(maps.Keys(errors), func(a, b string) int {
		return cmp.Or(cmp.Compare(errors[b], errors[a]), cmp.Compare(a, b))
	})
	for i, text := range texts {
		texts[i] = fmt.Sprintf("%d %s", errors[text], text)
	}
	return cmp.Or(strings.Join(texts, ", "), "none")
}

var reshardColumns = []string{"client", "reshard", "calls", "calls/s", "p50", "slowest", "wrong values", "errors"}

func (r *reshardResult) columns() []string {
	s := r.summary()
	return []string{r.client.Name, figures.Duration(s.took), fmt.Sprint(s.Calls), figures.Count(float64(s.Calls) / s.took.Seconds()),
		figures.Duration(s.P50), figures.Duration(s.Slowest), fmt.Sprint(s.Wrong), formatErrors(s.Errors)}
}

// printReshards prints the results. It leaves out clients without a complete round.
func printReshards(w io.Writer, results []*reshardResult, markdown bool) {
	results = slices.DeleteFunc(slices.Clone(results), func(r *reshardResult) bool { return len(r.rounds) == 0 })
	if markdown {
		figures.PrintRow(w, reshardColumns)
		figures.PrintRow(w, append([]string{"---"}, slices.Repeat([]string{"--:"}, len(reshardColumns)-1)...))
		for _, r := range results {
			figures.PrintRow(w, r.columns())
		}
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, strings.Join(reshardColumns, "\t")+"\t")
	for _, r := range results {
		fmt.Fprintln(table, strings.Join(r.columns(), "\t")+"\t")
	}
	_ = table.Flush()
}
