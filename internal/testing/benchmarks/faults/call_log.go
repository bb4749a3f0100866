package main

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// logResolution is the timestamp resolution for successful calls.
	logResolution = time.Millisecond
	// logLength is how long the log can record successful calls. It is longer than any trial.
	logLength = 2 * time.Minute
)

// callLog records the calls of a trial. Successful calls are only counted, per shard and per millisecond. Failed
// calls are recorded one by one. All times are relative to the field `start`.
type callLog struct {
	start     time.Time
	starts    [shards][]atomic.Uint32 // all calls, by the time at which they began
	successes [shards][]atomic.Uint32

	mu          sync.Mutex
	failures    []failure     // guarded by mu while callers run
	lastFailure time.Duration // end of the latest failed call; guarded by mu
}

// failure is a failed call. Its error is classified only after the trial, because classifying
// errors would slow down the callers.
type failure struct {
	shard      int
	begin, end time.Duration
	err        error
	expired    bool // the call's own context had ended
}

func (f failure) kind() string { return kindOf(f.err, f.expired) }

func newCallLog() *callLog {
	l := &callLog{start: time.Now()}
	for shard := range l.successes {
		l.starts[shard] = make([]atomic.Uint32, logLength/logResolution)
		l.successes[shard] = make([]atomic.Uint32, logLength/logResolution)
	}
	return l
}

func (l *callLog) now() time.Duration { return time.Since(l.start) }

func (l *callLog) addStart(shard int, begin time.Duration) {
	if i := int(begin / logResolution); i < len(l.starts[shard]) {
		l.starts[shard][i].Add(1)
	}
}

func (l *callLog) addSuccess(shard int, end time.Duration) {
	if i := int(end / logResolution); i < len(l.successes[shard]) {
		l.successes[shard][i].Add(1)
	}
}

func (l *callLog) addFailure(f failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, f)
	l.lastFailure = max(l.lastFailure, f.end)
}

// lastFailureAt returns the time at which the latest failed call ended, or 0.
func (l *callLog) lastFailureAt() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastFailure
}

// rateWithout returns the number of successful calls per second, on all shards except the excluded
// one.
func (l *callLog) rateWithout(excluded int, from, to time.Duration) float64 {
	return sumWithout(l.successes, excluded, from, to) / max(to-from, logResolution).Seconds()
}

// succeededWithout returns the fraction of successful calls among those that began in a period, on all shards except
// the excluded one. It returns 0 if no call began.
func (l *callLog) succeededWithout(excluded int, from, to time.Duration) float64 {
	from, to = from.Truncate(logResolution), to.Truncate(logResolution)
	started, failed := sumWithout(l.starts, excluded, from, to), 0.0
	for _, f := range l.failures {
		inPeriod := f.begin >= from && f.begin < to
		if inPeriod && f.shard != excluded {
			failed++
		}
	}
	return (started - failed) / max(1, started)
}

func sumWithout(counts [shards][]atomic.Uint32, excluded int, from, to time.Duration) (n float64) {
	for shard := range shards {
		if shard == excluded {
			continue
		}
		for i := from / logResolution; i < min(to, logLength)/logResolution; i++ {
			n += float64(counts[shard][i].Load())
		}
	}
	return n
}

// longestGap returns the longest period without a successful call on one shard.
func (l *callLog) longestGap(shard int, from, to time.Duration) (longest time.Duration) {
	last := from
	for i := from / logResolution; i < min(to, logLength)/logResolution; i++ {
		if l.successes[shard][i].Load() > 0 {
			longest = max(longest, i*logResolution-last)
			last = i * logResolution
		}
	}
	return max(longest, to-last)
}
