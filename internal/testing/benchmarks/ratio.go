package main

import (
	"fmt"
	"math"

	"golang.org/x/perf/benchmath"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

const confidence = 0.95

// A ratio compares a figure of two clients: the median of the rounds' ratios, and the confidence interval of that median.
// The interval is infinite with fewer than six rounds. The zero value means that the figure is unknown.
type ratio struct{ median, low, high float64 }

// ratioByRound divides a figure of `a` by that of `b` in each round. A slow period of the machine affects that less than
// the ratio of two medians.
func ratioByRound(a, b []worker.Sample, field func(worker.Sample) float64) ratio {
	var ratios []float64
	for i := range min(len(a), len(b)) {
		if field(b[i]) > 0 {
			ratios = append(ratios, field(a[i])/field(b[i]))
		}
	}
	if len(ratios) == 0 {
		return ratio{}
	}
	summary := benchmath.AssumeNothing.Summary(benchmath.NewSample(ratios, &benchmath.DefaultThresholds), confidence)
	return ratio{summary.Center, summary.Lo, summary.Hi}
}

func (r ratio) isKnown() bool { return r != ratio{} }

// isAbove and isBelow report whether the interval excludes 1 as it is printed, with two decimals.
func (r ratio) isAbove() bool { return math.Round(100*r.low) > 100 }
func (r ratio) isBelow() bool { return r.isKnown() && math.Round(100*r.high) < 100 }

func (r ratio) isSignificant() bool { return r.isAbove() || r.isBelow() }

func (r ratio) interval() string {
	if math.IsInf(r.high-r.low, 0) {
		return "±∞"
	}
	return fmt.Sprintf("%.2f–%.2f", r.low, r.high)
}

func (r ratio) String() string {
	if !r.isKnown() {
		return "-"
	}
	return fmt.Sprintf("%.2f (%s)", r.median, r.interval())
}

// markdown is like String, with the median in bold if the interval excludes 1.
func (r ratio) markdown() string {
	if !r.isSignificant() {
		return r.String()
	}
	return fmt.Sprintf("**%.2f** (%s)", r.median, r.interval())
}

// countVerdicts says how many ratios of throughput show a lead, a loss, or neither.
func countVerdicts(ratios []ratio) string {
	var above, below int
	for _, r := range ratios {
		switch {
		case r.isAbove():
			above++
		case r.isBelow():
			below++
		}
	}
	return fmt.Sprintf("%d faster, %d slower, %d with 1 in the interval", above, below, len(ratios)-above-below)
}
