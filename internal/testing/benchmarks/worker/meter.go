package worker

import (
	"runtime"
	"sync/atomic"
	"time"
)

// Sample has the measurements of one time slice, or the medians of several time slices.
type Sample struct {
	Calls    float64       // number of calls that ended in the measurement window
	Elapsed  time.Duration // length of the measurement window (the measured part of a time slice)
	PerSec   float64       // calls per second
	P50, P99 time.Duration // median and 99th percentile of the latency
	Memory   float64       // peak resident memory of the process since its start, in bytes; 0 if unknown
	CPU      time.Duration // CPU time for each call; 0 if unknown, or beside a background job
	Pacing   time.Duration // CPU time that starts each call of a paced cell; not included in CPU
	Allocs   float64       // allocations for each call
	Bytes    float64       // allocated bytes for each call
	JobWork  float64       // units of work that the background job does per second
	Busy     float64       // CPU time of the process, divided by Elapsed
	// Lag is the longest time by which an arrival was started too late. It is measured only for an OverloadRequest.
	Lag time.Duration `json:",omitzero"`
	// LatePerSec is the rate of the arrivals that succeeded after their deadline. PerSec does not include them.
	LatePerSec float64 `json:",omitzero"`
	// ServersBusy is the fraction of the time in which the cores of the servers were busy; 0 if unknown. The worker
	// does not set it.
	ServersBusy float64
}

// counter counts the completed work of one caller.
type counter struct {
	meter *meter
	calls atomic.Int64
	_     [48]byte // padding, so that the counters of two callers are in different cache lines
}

func (c *counter) addCall() { c.calls.Add(1) }

// running reports whether the caller must keep making calls. It returns false once the meter is stopped.
func (c *counter) running() bool { return !c.meter.stopped.Load() }

// addLatency records a call's latency, unless the call ended before the measurement window.
func (c *counter) addLatency(d time.Duration) {
	if c.meter.counting.Load() {
		c.meter.latency.add(d)
	}
}

// A meter measures the calls during one time slice of a benchmark.
type meter struct {
	MeasureRequest
	jobWork  atomic.Int64
	counting atomic.Bool
	stopped  atomic.Bool
	counters []counter // one for each caller
	latency  histogram

	results chan error // receives the result of each caller
	pending int        // number of results that have not been received
}

// measure runs the callers for one time slice. If a caller fails, measure returns the error at once. Otherwise it waits
// until all callers have returned.
func measure(callers []caller, r MeasureRequest) (Sample, error) {
	n := len(callers)
	m := &meter{MeasureRequest: r, counters: make([]counter, n), results: make(chan error, n), pending: n}
	defer m.stopped.Store(true)
	s, err := m.run(callers)
	if err != nil {
		return Sample{}, err
	}
	// The latencies include the calls that were still running when the window ended. Otherwise a stall would hide the
	// slowest calls.
	err = m.stopCallers()
	s.P50, s.P99 = m.latency.quantile(0.50), m.latency.quantile(0.99)
	return s, err
}

func (m *meter) run(callers []caller) (Sample, error) {
	if m.Cell.hasLongCalls() {
		return m.measureAllCalls(callers)
	}
	return m.measureWindow(callers)
}

// measureWindow waits for the warm-up time m.Ramp. It then measures the calls that end within the next m.Window. If no
// call has ended by then, it keeps measuring until one has.
func (m *meter) measureWindow(callers []caller) (Sample, error) {
	m.startCallers(callers)
	if err := m.wait(time.After(m.Ramp)); err != nil {
		return Sample{}, err
	}
	before := m.snapshot()
	m.counting.Store(true)
	for {
		err := m.wait(time.After(m.Window))
		if s := m.sample(before, m.snapshot()); err != nil || m.pending == 0 || s.Calls > 0 && m.latency.quantile(0.99) > 0 {
			return s, err
		}
	}
}

// measureAllCalls measures from the start of the first call to the end of the last call. It is used for long calls.
//
// The alternative, measureWindow, measures during a fixed time window. Long calls often cross the start or the end of
// that window, so only a part of their work would be measured.
func (m *meter) measureAllCalls(callers []caller) (Sample, error) {
	before := m.snapshot()
	m.counting.Store(true)
	m.startCallers(callers)
	err := m.wait(time.After(m.Window))
	if err == nil {
		err = m.stopCallers()
	}
	return m.sample(before, m.snapshot()), err
}

func (m *meter) startCallers(callers []caller) {
	begin := make(chan struct{})
	for i, call := range callers {
		m.counters[i].meter = m
		go func() {
			<-begin
			m.results <- call(&m.counters[i])
		}()
	}
	close(begin)
}

func (m *meter) stopCallers() error {
	m.stopped.Store(true)
	return m.wait(nil)
}

// wait returns when the timer fires, when all callers have returned, or when a caller fails.
func (m *meter) wait(timer <-chan time.Time) error {
	for ; m.pending > 0; m.pending-- {
		select {
		case err := <-m.results:
			if err != nil {
				return err
			}
		case <-timer:
			return nil
		}
	}
	return nil
}

// snapshot has the totals of this process at one time. The difference between two snapshots gives a
// Sample.
type snapshot struct {
	at      time.Time
	calls   int64
	jobWork int64
	cpu     time.Duration
	allocs  uint64
	bytes   uint64
}

func (m *meter) snapshot() snapshot {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	s := snapshot{allocs: memory.Mallocs, bytes: memory.TotalAlloc, cpu: CPUTime(), at: time.Now()}
	for i := range m.counters {
		s.calls += m.counters[i].calls.Load()
	}
	s.jobWork = m.jobWork.Load()
	return s
}

func (m *meter) sample(before, after snapshot) Sample {
	s := Sample{
		Calls:   float64(after.calls - before.calls),
		Elapsed: after.at.Sub(before.at),
		Memory:  peakMemory(),
	}
	s.PerSec = s.Calls / s.Elapsed.Seconds()
	s.JobWork = float64(after.jobWork-before.jobWork) / s.Elapsed.Seconds()
	s.Busy = float64(after.cpu-before.cpu) / float64(s.Elapsed)
	if s.Calls == 0 {
		return s
	}
	s.Allocs = float64(after.allocs-before.allocs) / s.Calls
	s.Bytes = float64(after.bytes-before.bytes) / s.Calls
	if !m.Cell.hasJob() { // a background job uses most of the CPU time, so the client's share is unknown
		s.CPU = time.Duration(float64(after.cpu-before.cpu) / s.Calls)
	}
	return s
}
