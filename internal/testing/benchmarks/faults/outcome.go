package main

import (
	"math"
	"slices"
	"time"
)

// outcome holds the results of one trial, or the medians of several trials. The package comment explains
// the fields. Times are in seconds.
type outcome struct {
	outage    float64
	lastError float64 // time of the last failed call, or the special value noError or stillFailing
	victim    float64
	healthy   float64
	rate      float64
	succeeded float64
	served    float64
	gap       float64

	victimErrors, healthyErrors, earlyErrors errorCounts // earlyErrors counts the errors before the fault
	increments                               increments
}

var (
	noError      = math.Inf(-1)
	stillFailing = math.Inf(1)
)

// outcome computes the results of the trial. If there were several faults, it takes the worst value for
// each result.
func (t *trial) outcome(n increments) outcome {
	log := t.load.log
	first := t.phases[0]
	usualRate := func(shard int) float64 {
		return log.rateWithout(shard, max(0, first.begin-t.before), first.begin)
	}
	o := outcome{lastError: noError, rate: math.Inf(1), succeeded: 1, served: 1, increments: n}
	for _, p := range t.phases {
		until := min(p.end, max(p.writable, p.done, p.begin+time.Second))
		o.outage = max(o.outage, (p.writable - p.begin).Seconds())
		o.lastError = max(o.lastError, log.lastErrorIn(p))
		o.rate = min(o.rate, log.rateWithout(p.shard, p.begin, until)/usualRate(p.shard))
		o.succeeded = min(o.succeeded, log.succeededWithout(p.shard, p.begin, until))
		for shard := range shards {
			if shard != p.shard {
				o.gap = max(o.gap, log.longestGap(shard, p.begin, p.end).Seconds())
				o.served = min(o.served, t.observer.successRate(t.master(shard), p.begin, until))
			}
		}
	}
	o.earlyErrors, o.victimErrors, o.healthyErrors = t.countErrors(log.failures)
	o.victim, o.healthy = o.victimErrors.total(), o.healthyErrors.total()
	return o
}

// lastErrorIn returns the time at which the last failed call to the shard p.shard ended. The time is in seconds,
// counted from the moment when the shard became writable again. It is negative if the call ended before that moment.
//
// The result is the constant noError if no call failed. It is the constant stillFailing if calls were still failing at
// the end of the phase.
func (l *callLog) lastErrorIn(p phase) float64 {
	last := noError
	for _, f := range l.failures {
		switch {
		case !p.affects(f):
		case f.end > p.end-p.quiet:
			return stillFailing
		default:
			last = max(last, (f.end - p.writable).Seconds())
		}
	}
	return last
}

// affects reports whether the failed call f went to the affected shard and overlapped the phase.
func (p phase) affects(f failure) bool {
	return f.shard == p.shard && f.begin < p.end && f.end >= p.begin
}

func (t *trial) countErrors(failures []failure) (early, victim, healthy errorCounts) {
	early, victim, healthy = errorCounts{}, errorCounts{}, errorCounts{}
	for _, f := range failures {
		switch {
		case f.end < t.phases[0].begin:
			early[f.kind()]++
		case slices.ContainsFunc(t.phases, func(p phase) bool { return p.affects(f) }):
			victim[f.kind()]++
		default:
			healthy[f.kind()]++
		}
	}
	return early, victim, healthy
}

// medians combines several outcomes into one. It takes the median of each measurement, the mean of each error count,
// and the sum of the increments.
func medians(outcomes []outcome) outcome {
	m := outcome{
		outage:        median(outcomes, func(o outcome) float64 { return o.outage }),
		lastError:     median(outcomes, func(o outcome) float64 { return o.lastError }),
		victim:        median(outcomes, func(o outcome) float64 { return o.victim }),
		healthy:       median(outcomes, func(o outcome) float64 { return o.healthy }),
		rate:          median(outcomes, func(o outcome) float64 { return o.rate }),
		succeeded:     median(outcomes, func(o outcome) float64 { return o.succeeded }),
		served:        median(outcomes, func(o outcome) float64 { return o.served }),
		gap:           median(outcomes, func(o outcome) float64 { return o.gap }),
		victimErrors:  means(outcomes, func(o outcome) errorCounts { return o.victimErrors }),
		healthyErrors: means(outcomes, func(o outcome) errorCounts { return o.healthyErrors }),
		earlyErrors:   means(outcomes, func(o outcome) errorCounts { return o.earlyErrors }),
	}
	for _, o := range outcomes {
		m.increments.add(o.increments)
	}
	return m
}

// median returns the middle value. If there are two middle values, it returns the greater one. It does not take their
// mean, because one of them may be the special value noError, which is not a measurement.
func median(outcomes []outcome, field func(outcome) float64) float64 {
	values := make([]float64, len(outcomes))
	for i, o := range outcomes {
		values[i] = field(o)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func means(outcomes []outcome, field func(outcome) errorCounts) errorCounts {
	mean := errorCounts{}
	for _, o := range outcomes {
		for kind, n := range field(o) {
			mean[kind] += n / float64(len(outcomes))
		}
	}
	return mean
}
