package node

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// A Latency holds the measured latencies of the requests to one node. The zero value contains no
// measurements. A Latency is safe for concurrent use.
type Latency struct {
	counts      [LatencyClasses]atomic.Int64 // number of requests in each latency class (histogram bucket)
	single      atomic.Int64                 // average time of one command in nanoseconds; 0: not measured
	batch       atomic.Int64                 // average time of several commands that were sent together, in nanoseconds; 0: not measured
	readBatches atomic.Int64                 // number of batches of reads since the last single command
}

// averaged is about the number of measurements that make up a moving average.
const averaged = 8

// AddSingle records the latency of a command that was sent alone.
func (l *Latency) AddSingle(took time.Duration) {
	l.counts[latencyClass(took)].Add(1)
	l.addSingle(took)
}

// AddGivenUp records how long a caller waited before it gave up on a command.
//
// This time is only a lower bound of the real latency. A short wait would make the node look faster than it is, so
// AddGivenUp ignores times that do not exceed the average latency.
func (l *Latency) AddGivenUp(after time.Duration) {
	if int64(after) > l.single.Load() {
		l.addSingle(after)
	}
}

// AddBatch records the latency of a batch of commands that were sent together.
func (l *Latency) AddBatch(took time.Duration) {
	l.counts[latencyClass(took)].Add(1)
	addToAverage(&l.batch, took)
}

// AddBatchGivenUp is like AddGivenUp, for a batch.
func (l *Latency) AddBatchGivenUp(after time.Duration) {
	if int64(after) > l.batch.Load() {
		addToAverage(&l.batch, after)
	}
}

// NoteReadBatch is called for each measured batch that only reads. If all recent reads were batches, the average of single
// commands is forgotten: nothing would correct it when the node becomes slow.
func (l *Latency) NoteReadBatch() {
	if l.readBatches.Add(1) == averaged {
		l.single.Store(0)
	}
}

func (l *Latency) addSingle(took time.Duration) {
	addToAverage(&l.single, took)
	l.readBatches.Store(0)
}

// addToAverage updates a moving average, in which the latest measurements have the most
// weight.
func addToAverage[T ~int64](average *atomic.Int64, latest T) {
	was := average.Load()
	if was == 0 {
		was = int64(latest)
	}
	average.Store(max(1, was+(int64(latest)-was)/averaged))
}

// Single returns the recent average time of one command in nanoseconds, or 0 if it is unknown.
func (l *Latency) Single() float64 { return float64(l.single.Load()) }

// Batch returns the recent average latency of a whole batch in nanoseconds, or 0 if it is unknown.
func (l *Latency) Batch() float64 { return float64(l.batch.Load()) }

// Counts returns the number of requests in each latency class. LatencyBound returns the bounds
// of the classes.
func (l *Latency) Counts() (counts [LatencyClasses]int64) {
	for i := range l.counts {
		counts[i] = l.counts[i].Load()
	}
	return counts
}

// LatencyClasses is the number of classes (buckets) in the latency histogram. From 1 µs to about 16 s, the latency
// doubles 24 times, and each doubling is divided into four classes. One more class holds all longer latencies.
const LatencyClasses = 4*24 + 1

// LatencyBound returns the longest latency that belongs to class i.
func LatencyBound(i int) time.Duration {
	if i >= LatencyClasses-1 {
		return 1<<63 - 1
	}
	return time.Microsecond << (i / 4) * time.Duration(4+i%4+1) / 4
}

// latencyClass returns the index of the histogram bucket for the latency d.
func latencyClass(d time.Duration) int {
	quarters := uint64(max(d-1, 0)) / uint64(time.Microsecond/4) // in units of 250 ns
	if quarters < 4 {
		return 0
	}
	octave := bits.Len64(quarters) - 3
	return min(4*octave+int(quarters>>octave)-4, LatencyClasses-1)
}
