package conn

import "time"

// pacing delays writes to a TLS node that cannot keep up, so that more requests share one TLS record.
//
// With TLS, a node reads and answers each record separately, even if more records are waiting. One large record
// therefore costs the node less than many small ones. Without pacing, the records stay small: the reply to a small write
// wakes only a few callers, so the next write is small too. Plain TCP needs no pacing, because there a node reads all
// waiting requests together.
//
// The node counts as busy if several round trips in a row took much longer than the fastest one. Each write then waits
// until the previous write is answered, and collects more requests meanwhile. This adds little latency, because the
// requests would otherwise wait almost as long in the node's queue. With 64 callers, pacing almost doubles the calls
// per second.
//
// All fields are guarded by Conn.mu.
type pacing struct {
	fastest time.Duration // shortest measured round trip, from a write until its first exchange was answered; see renewFastest
	slow    int           // number of slow round trips in a row

	period    period
	exchanges int64 // value of Conn.activity.exchanges when the last measurement ended

	// These two fields describe the write whose round-trip time is being measured. Only one write is measured at a
	// time.
	sampleStart int64     // offset at which that write begins
	sampleTime  time.Time // zero if no write is being measured

	waiting bool          // the writer is waiting for a signal on the channel `resume`
	resume  chan struct{} // wakes the writer; capacity 1
	timer   *time.Timer
}

// A period summarizes the round trips that were measured since the last renewal of pacing.fastest (see renewFastest).
type period struct {
	start   time.Time // zero before the first round trip
	fastest time.Duration
	light   int // number of round trips that were measured under light load
}

const (
	slowFactor = 3 // a round trip is slow if it takes more than slowFactor times as long as the fastest one
	slowInARow = 3 // number of slow round trips in a row after which the node counts as busy; one is not enough, because a large value can cause it

	// These constants set the length of a measuring period. A period ends when it has lasted at least basePeriod and
	// has included at least minLight round trips under light load. The fastest round trip of that period then becomes
	// the new baseline: see pacing.renewFastest.
	basePeriod = 10 * time.Second
	minLight   = 8

	// fewExchanges is the threshold for light load. The load is light if at most this many exchanges were submitted
	// since the previous round trip ended.
	fewExchanges = 4

	// maxPause is the longest time for which pacing may delay a write.
	maxPause = time.Millisecond
)

// newPacing creates the pacing state for a TLS connection. For any other connection, it returns nil.
func newPacing(p *peeker) *pacing {
	if p == nil || !p.tls {
		return nil
	}
	return &pacing{fastest: maxTimeout, resume: make(chan struct{}, 1), timer: time.NewTimer(maxTimeout)}
}

// noteWrite starts to measure a round trip. Call it just before the segment s is written at the given offset.
//
// It does nothing in two cases:
//   - Another measurement is still running.
//   - Cancelled requests were removed from s. The request at the offset may be one of them, and then there is no reply
//     to measure.
func (p *pacing) noteWrite(s *segment, offset int64) {
	if p.sampleTime.IsZero() && s.removedBytes == 0 {
		p.sampleStart, p.sampleTime = offset, time.Now()
	}
}

// noteRoundTrip ends the measurement of the current round trip. The parameter `exchanges` is the number of exchanges
// that were submitted so far.
func (p *pacing) noteRoundTrip(now time.Time, exchanges int64) {
	took := now.Sub(p.sampleTime)
	p.renewFastest(now, took, exchanges-p.exchanges <= fewExchanges)
	p.exchanges = exchanges
	p.sampleTime, p.fastest = time.Time{}, min(p.fastest, took)
	if took/slowFactor > p.fastest {
		p.slow = min(p.slow+1, slowInARow)
	} else {
		p.slow = 0
	}
}

// renewFastest records a round trip in the current measuring period. When the period ends, its fastest round trip
// replaces p.fastest. Without this renewal, the node would look busy forever once the network route has become slower.
//
// Under heavy load, a slower route looks the same as a busy node. So a period can end only after several round trips
// under light load. If the load stays heavy, p.fastest does not change, and writes to a busy node are still delayed.
// If round trips are slow even under light load, delaying writes cannot help, because there are hardly any requests to
// combine.
func (p *pacing) renewFastest(now time.Time, took time.Duration, light bool) {
	current := &p.period
	if current.start.IsZero() {
		*current = period{start: now, fastest: took}
	}
	current.fastest = min(current.fastest, took)
	if !light {
		return
	}
	if current.light++; current.light >= minLight && now.Sub(current.start) >= basePeriod {
		p.fastest, *current = current.fastest, period{}
	}
}

// updatePacing is called after replies have arrived or requests were queued. It wakes the writer if the writer need
// not wait any longer. c.mu must be locked.
func (c *Conn) updatePacing() {
	p := c.pacing
	if front := c.pending.front(); !p.sampleTime.IsZero() && (front == nil || front.start > p.sampleStart) {
		p.noteRoundTrip(c.lastRead, c.activity.exchanges)
	}
	if p.waiting && !c.shouldPause() {
		p.waiting = false
		p.resume <- struct{}{}
	}
}

// shouldPause reports whether to delay the next write until the replies to earlier requests have arrived. c.mu must be
// locked.
func (c *Conn) shouldPause() bool {
	p := c.pacing
	if p == nil || p.slow < slowInARow || !c.reading || c.appended-c.written >= maxRecord {
		return false
	}
	front := c.pending.front()
	return front != nil && c.requestEnd(front) <= c.written && !c.opts.BusyCPU.busyAt(c.lastRead)
}

// maxRecord is the capacity of a TLS record. Once this many bytes are queued, the writer stops waiting for more
// requests, because further requests would not fit into the same record.
const maxRecord = 16 << 10

// pause waits until all written requests are answered, or until maxPause has passed. Only writeInBackground calls
// pause. c.mu must be locked; pause unlocks it during the wait.
func (c *Conn) pause() {
	p := c.pacing
	p.waiting = true
	p.timer.Reset(maxPause)
	c.mu.Unlock()
	select {
	case <-p.resume:
	case <-p.timer.C:
	case <-c.closed:
	}
	p.timer.Stop()
	c.mu.Lock()
	p.waiting = false
	if len(p.resume) > 0 {
		<-p.resume // discard a signal that came just after the timer fired, so that it cannot end the next pause
	}
}
