package conn

import "time"

// pacing delays writes to a TLS node that cannot keep up, so that more requests share one TLS record.
//
// With TLS, a node reads and answers each record separately, even if more records are waiting. So many small records
// cost the node more than one large record. Writes also tend to stay small: a small write gets few replies, these wake
// few callers, and those callers make the next small write. Plain TCP needs no pacing, because there a node reads all
// waiting requests together.
//
// The node counts as busy if several round trips in a row took much longer than the fastest one. Each write then waits
// until the previous write is answered, and collects more requests meanwhile. This adds little latency, because the
// requests would otherwise wait almost as long in the node's queue. With 64 callers, pacing almost doubles the calls
// per second.
//
// All fields are guarded by Conn.mu.
type pacing struct {
	fastest time.Duration // shortest time from a write until its first exchange was answered; see renewFastest
	slow    int           // number of slow round trips in a row

	period    period
	exchanges int64 // value of Conn.activity.exchanges when the last measurement ended

	// These fields describe the write whose round trip is being measured. There is at most one such write at a time.
	sampleStart int64     // offset at which that write begins
	sampleTime  time.Time // zero if no write is being measured

	waiting bool          // the writer waits for `resume`
	resume  chan struct{} // has room for one signal
	timer   *time.Timer
}

// A period summarizes the round trips since pacing.fastest was last replaced.
type period struct {
	start   time.Time // zero before the first round trip
	fastest time.Duration
	light   int // number of round trips under light load
}

const (
	slowFactor = 3 // a round trip is slow if it takes more than this multiple of the fastest one
	slowInARow = 3 // number of slow round trips in a row after which the node counts as busy; one is not enough, because a large value can cause it

	// The fastest round trip is replaced at the end of a period: see pacing.renewFastest. A period lasts at least
	// basePeriod, and until it has had minLight round trips under light load.
	basePeriod = 10 * time.Second
	minLight   = 8

	// fewExchanges defines light load: at most this many exchanges were submitted since the previous round trip ended.
	fewExchanges = 4

	// maxPause limits the delay of a write.
	maxPause = time.Millisecond
)

// newPacing returns nil unless p belongs to a TLS connection.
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

// noteRoundTrip ends the running measurement. `exchanges` is the number of exchanges that were submitted so far.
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

// renewFastest adds a round trip to the current period. At the end of the period, the fastest round trip of the period
// replaces p.fastest. Otherwise the node would look busy forever after the network route has become slower.
//
// Under heavy load, a slower route looks the same as a busy node. So a period ends only if it has round trips under
// light load. If those are slow too, pacing cannot help, because there are hardly any requests to combine. While the
// load stays heavy, p.fastest is kept, and a busy node stays paced.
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

// shouldPause reports whether the next write should wait for replies. c.mu must be locked.
func (c *Conn) shouldPause() bool {
	p := c.pacing
	if p == nil || p.slow < slowInARow || !c.reading || c.appended-c.written >= maxRecord {
		return false
	}
	front := c.pending.front()
	return front != nil && c.requestEnd(front) <= c.written && !c.opts.BusyCPU.busyAt(c.lastRead)
}

// maxRecord is the capacity of a TLS record. Once this many bytes are queued, the writer stops waiting for more
// requests, because they would need a second record anyway.
const maxRecord = 16 << 10

// pause waits until the written requests are answered, but at most for maxPause. Only writeInBackground calls it. c.mu
// must be locked. It is unlocked during the wait.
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
