package main

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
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
		Calls:       median(samples, func(s worker.Sample) float64 { return s.Calls }),
		Elapsed:     median(samples, func(s worker.Sample) time.Duration { return s.Elapsed }),
		PerSec:      median(samples, perSec),
		P50:         median(samples, func(s worker.Sample) time.Duration { return s.P50 }),
		P99:         median(samples, func(s worker.Sample) time.Duration { return s.P99 }),
		Memory:      median(samples, peakMemory),
		CPU:         median(samples, func(s worker.Sample) time.Duration { return s.CPU }),
		Pacing:      median(samples, func(s worker.Sample) time.Duration { return s.Pacing }),
		Allocs:      median(samples, func(s worker.Sample) float64 { return s.Allocs }),
		Bytes:       median(samples, func(s worker.Sample) float64 { return s.Bytes }),
		JobWork:     median(samples, func(s worker.Sample) float64 { return s.JobWork }),
		Busy:        median(samples, func(s worker.Sample) float64 { return s.Busy }),
		Queries:     median(samples, func(s worker.Sample) float64 { return s.Queries }),
		RoundTrips:  median(samples, func(s worker.Sample) float64 { return s.RoundTrips }),
		ServersBusy: median(samples, func(s worker.Sample) float64 { return s.ServersBusy }),
	}
}

func perSec(s worker.Sample) float64     { return s.PerSec }
func cpuTime(s worker.Sample) float64    { return float64(s.CPU) }
func peakMemory(s worker.Sample) float64 { return s.Memory }
func jobWork(s worker.Sample) float64    { return s.JobWork }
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

// worstRound returns the lowest throughput of all rounds, or 0 if there are none.
func worstRound(samples []worker.Sample) float64 {
	if len(samples) == 0 {
		return 0
	}
	return sorted(samples, perSec)[0]
}
