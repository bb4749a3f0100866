package main

import (
	"math"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

type number interface{ ~int64 | ~float64 }

// sorted returns the values of one field of all samples, in ascending order.
func sorted[S any, T number](samples []S, field func(S) T) []T {
	values := make([]T, len(samples))
	for i, s := range samples {
		values[i] = field(s)
	}
	slices.Sort(values)
	return values
}

// median returns the median of one field. If the number of samples is even, this is the mean of the
// two middle values. If there are no samples, it is 0.
func median[S any, T number](samples []S, field func(S) T) T {
	values := sorted(samples, field)
	n := len(values)
	if n == 0 {
		return 0
	}
	return (values[(n-1)/2] + values[n/2]) / 2
}

// medians returns the median of each field.
func medians(samples []worker.Sample) worker.Sample {
	return worker.Sample{
		Calls:   median(samples, func(s worker.Sample) float64 { return s.Calls }),
		Elapsed: median(samples, func(s worker.Sample) time.Duration { return s.Elapsed }),
		PerSec:  median(samples, perSec),
		P50:     median(samples, func(s worker.Sample) time.Duration { return s.P50 }),
		P99:     median(samples, func(s worker.Sample) time.Duration { return s.P99 }),
		P999:    median(samples, func(s worker.Sample) time.Duration { return s.P999 }),
		Memory:  median(samples, peakMemory),
		CPU:     median(samples, func(s worker.Sample) time.Duration { return s.CPU }),
		Allocs:  median(samples, func(s worker.Sample) float64 { return s.Allocs }),
		Bytes:   median(samples, func(s worker.Sample) float64 { return s.Bytes }),
	}
}

func perSec(s worker.Sample) float64     { return s.PerSec }
func cpuTime(s worker.Sample) float64    { return float64(s.CPU) }
func peakMemory(s worker.Sample) float64 { return s.Memory }
func p99(s worker.Sample) float64        { return float64(s.P99) }

// spread returns half the interquartile range of the throughput, divided by the median.
func spread(samples []worker.Sample) float64 {
	values := sorted(samples, perSec)
	n := len(values)
	if n == 0 || values[n/2] == 0 {
		return 0
	}
	return (values[(3*n-1)/4] - values[n/4]) / 2 / median(samples, perSec)
}

// ratio holds the ratio between the measurements of two clients, computed in three ways. On an idle machine the three
// results are about the same.
type ratio struct {
	ofMedians float64
	perRound  float64 // median of the per-round ratios
	// ofLowest compares only the best rounds. For each client it averages the lowest 25% of the values, and then
	// divides one average by the other.
	//
	// On a busy machine, this is the most reliable way to compare processor times. Other programs can only raise these
	// times, so the lowest values are the least disturbed.
	ofLowest float64
}

// ratioOf divides a measurement of client `a` by the same measurement of client `b`. The function `field` selects the
// measurement. The fields perRound and ofLowest of the result use only the rounds in which both clients completed a
// call.
func ratioOf(a, b *clientResult, field func(worker.Sample) float64) ratio {
	r := ratio{ofMedians: field(a.Median) / field(b.Median)}
	var valuesA, valuesB, ratios []float64
	for i := range min(len(a.Rounds), len(b.Rounds)) {
		valueA, valueB := field(a.Rounds[i]), field(b.Rounds[i])
		if valueA > 0 && valueB > 0 {
			valuesA, valuesB = append(valuesA, valueA), append(valuesB, valueB)
			ratios = append(ratios, valueA/valueB)
		}
	}
	if len(ratios) > 0 {
		r.perRound = median(ratios, func(ratio float64) float64 { return ratio })
		r.ofLowest = sumOfLowestQuarter(valuesA) / sumOfLowestQuarter(valuesB)
	}
	return r
}

func sumOfLowestQuarter(values []float64) (sum float64) {
	slices.Sort(values)
	for _, v := range values[:(len(values)+3)/4] {
		sum += v
	}
	return sum
}

// geometricMean is the geometric mean of ratios. It ignores unknown ratios, which are 0.
type geometricMean struct {
	logs float64 // sum of the logarithms
	n    int
}

func (g *geometricMean) add(ratio float64) {
	if ratio > 0 {
		g.logs += math.Log(ratio)
		g.n++
	}
}

// value returns the mean, or 0 if there are no ratios.
func (g *geometricMean) value() float64 {
	if g.n == 0 {
		return 0
	}
	return math.Exp(g.logs / float64(g.n))
}
