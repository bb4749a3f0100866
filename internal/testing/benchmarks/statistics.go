package main

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// medians returns the median of each field.
func medians(samples []worker.Sample) worker.Sample {
	return worker.Sample{
		Calls:       figures.Median(samples, func(s worker.Sample) float64 { return s.Calls }),
		Elapsed:     figures.Median(samples, func(s worker.Sample) time.Duration { return s.Elapsed }),
		PerSec:      figures.Median(samples, perSec),
		P50:         figures.Median(samples, func(s worker.Sample) time.Duration { return s.P50 }),
		P99:         figures.Median(samples, func(s worker.Sample) time.Duration { return s.P99 }),
		Memory:      figures.Median(samples, peakMemory),
		CPU:         figures.Median(samples, func(s worker.Sample) time.Duration { return s.CPU }),
		Pacing:      figures.Median(samples, func(s worker.Sample) time.Duration { return s.Pacing }),
		Allocs:      figures.Median(samples, func(s worker.Sample) float64 { return s.Allocs }),
		Bytes:       figures.Median(samples, func(s worker.Sample) float64 { return s.Bytes }),
		JobWork:     figures.Median(samples, func(s worker.Sample) float64 { return s.JobWork }),
		Busy:        figures.Median(samples, func(s worker.Sample) float64 { return s.Busy }),
		ServersBusy: figures.Median(samples, func(s worker.Sample) float64 { return s.ServersBusy }),
	}
}

func perSec(s worker.Sample) float64     { return s.PerSec }
func cpuTime(s worker.Sample) float64    { return float64(s.CPU) }
func peakMemory(s worker.Sample) float64 { return s.Memory }
func jobWork(s worker.Sample) float64    { return s.JobWork }
func p99(s worker.Sample) float64        { return float64(s.P99) }

// spread returns half the interquartile range of the throughput, divided by the median.
func spread(samples []worker.Sample) float64 {
	values := figures.Sorted(samples, perSec)
	n := len(values)
	if n == 0 || values[n/2] == 0 {
		return 0
	}
	return (values[(3*n-1)/4] - values[n/4]) / 2 / figures.Median(samples, perSec)
}

// worstRound returns the lowest throughput of all rounds, or 0 if there are none.
func worstRound(samples []worker.Sample) float64 {
	if len(samples) == 0 {
		return 0
	}
	return figures.Sorted(samples, perSec)[0]
}
