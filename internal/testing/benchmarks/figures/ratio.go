package figures

import (
	"fmt"
	"math"

	"golang.org/x/perf/benchmath"
)

const confidence = 0.95

// A Ratio compares a figure of two clients: the median of the rounds' ratios, and the confidence interval of that median.
// The interval is infinite with fewer than six rounds. The zero value means that the figure is unknown.
type Ratio struct{ Median, Low, High float64 }

// RatioByRound divides a figure of `a` by that of `b` in each round. A slow period of the machine affects that less than
// the ratio of two medians.
func RatioByRound[S any](a, b []S, field func(S) float64) Ratio {
	var ratios []float64
	for i := range min(len(a), len(b)) {
		if field(b[i]) > 0 {
			ratios = append(ratios, field(a[i])/field(b[i]))
		}
	}
	if len(ratios) == 0 {
		return Ratio{}
	}
	summary := benchmath.AssumeNothing.Summary(benchmath.NewSample(ratios, &benchmath.DefaultThresholds), confidence)
	return Ratio{summary.Center, summary.Lo, summary.Hi}
}

// IsKnown reports whether both clients have the figure.
func (r Ratio) IsKnown() bool { return r != Ratio{} }

// IsAbove and IsBelow report whether the interval excludes 1 as it is printed, with two decimals.
func (r Ratio) IsAbove() bool { return math.Round(100*r.Low) > 100 }
func (r Ratio) IsBelow() bool { return r.IsKnown() && math.Round(100*r.High) < 100 }

// IsSignificant reports whether the ratio differs from 1 by more than the noise.
func (r Ratio) IsSignificant() bool { return r.IsAbove() || r.IsBelow() }

// HasInterval reports whether there were enough rounds for a finite interval.
func (r Ratio) HasInterval() bool { return !math.IsInf(r.High-r.Low, 0) }

// Interval formats the confidence interval.
func (r Ratio) Interval() string {
	if !r.HasInterval() {
		return "±∞"
	}
	return fmt.Sprintf("%.2f–%.2f", r.Low, r.High)
}

func (r Ratio) String() string {
	if !r.IsKnown() {
		return "-"
	}
	return fmt.Sprintf("%.2f (%s)", r.Median, r.Interval())
}

// Markdown is like String, with the median in bold if the interval excludes 1.
func (r Ratio) Markdown() string {
	if !r.IsSignificant() {
		return r.String()
	}
	return fmt.Sprintf("**%.2f** (%s)", r.Median, r.Interval())
}

// CountVerdicts says how many ratios of throughput show a lead, a loss, or neither.
func CountVerdicts(ratios []Ratio) string {
	var above, below int
	for _, r := range ratios {
		switch {
		case r.IsAbove():
			above++
		case r.IsBelow():
			below++
		}
	}
	return fmt.Sprintf("%d faster, %d slower, %d with 1 in the interval", above, below, len(ratios)-above-below)
}
