package main

import (
	"fmt"
	"io"
	"math"
	"text/tabwriter"
)

func (s *settings) print(w io.Writer, results []*result) {
	if s.markdown {
		printMarkdown(w, results)
		return
	}
	for i := 0; i < len(results); {
		next := i
		for next < len(results) && results[next].testCase.name() == results[i].testCase.name() {
			next++
		}
		printTestCase(w, results[i:next])
		i = next
	}
}

// printTestCase prints the results of one test case, with a line for each client.
func printTestCase(w io.Writer, results []*result) {
	c := results[0].testCase
	fmt.Fprintf(w, "\n%s: %s\n", c.name(), c.scenario.title)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\toutage\tlast error\tvictim\thealthy\trate\tsucceeded\tserved\tgap\tacknowledged\tunknown\trefused\tlost\treplication\tdoubled\t")
	for _, r := range results {
		o, n := r.median, r.median.increments
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%.2f\t%s\t%.2f\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t\n", r.client.name,
			formatSeconds(o.outage), formatInstant(o.lastError), formatCount(o.victim), formatCount(o.healthy), o.rate, succeededOf(o), o.served, formatSeconds(o.gap),
			n.acknowledged, n.unknown, n.refused, n.lost, n.replication, n.doubled)
	}
	_ = table.Flush()
	for _, r := range results {
		printErrors(w, r.client.name+", before the fault", r.median.earlyErrors)
		printErrors(w, r.client.name+", victim", r.median.victimErrors)
		printErrors(w, r.client.name+", healthy", r.median.healthyErrors)
	}
}

func printErrors(w io.Writer, title string, errors errorCounts) {
	if len(errors) > 0 {
		fmt.Fprintf(w, "  %s: %s\n", title, errors)
	}
}

// formatInstant formats the value of outcome.lastError: a time in seconds, or one of the special values noError and
// stillFailing.
func formatInstant(at float64) string {
	switch at {
	case noError:
		return "none"
	case stillFailing:
		return "goes on"
	}
	return fmt.Sprintf("%+.2f s", at)
}

func formatSeconds(seconds float64) string {
	if seconds < 0.1 {
		return fmt.Sprintf("%.0f ms", seconds*1000)
	}
	return fmt.Sprintf("%.2f s", seconds)
}

// formatCount formats a mean value. A value below 10 gets one decimal place, unless it is a whole number.
func formatCount(n float64) string {
	if n != math.Trunc(n) && n < 10 {
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprintf("%.0f", n)
}
