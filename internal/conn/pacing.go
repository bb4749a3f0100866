package conn

import "time"

// pacing delays writes to a TLS node that cannot keep up, so that more requests share one TLS record.
//
// Without TLS, a busy node reads all waiting requests at once. With TLS, it reads and answers each record separately.
// So small writes cause small replies, which wake few callers, whose next write is small again.
//
// The node counts as busy if the last round trip took much longer than the fastest one. A write then waits for the
// replies to the previous write. Its requests would otherwise spend most of that time in the node's queue. A distant
// node that answers promptly causes no delay. All fields are guarded by Conn.mu.
type pacing struct {
	fastest, last time.Duration // time from a write to its first reply

	// One write at a time is measured.
	sampleStart int64     // offset at which that write begins
	sampleTime  time.Time // zero if no write is being measured

	waiting bool          // the writer waits for `resume`
	resume  chan struct{} // has room for one signal
	timer   *time.Timer
}

const (
	// The node is busy if a round trip takes more than queueFactor times as long as the fastest one.
	queueFactor = 3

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

// noteWrite is called before a write that begins at the given offset.
func (p *pacing) noteWrite(start int64) {
	if p.sampleTime.IsZero() {
		p.sampleStart, p.sampleTime = start, time.Now()
	}
}

// updatePacing is called after replies have arrived. It ends the running measurement, and wakes the writer if it need
// not wait any longer. c.mu must be locked.
func (c *Conn) updatePacing(now time.Time) {
	p := c.pacing
	if front := c.pending.front(); !p.sampleTime.IsZero() && (front == nil || front.start > p.sampleStart) {
		p.last, p.sampleTime = now.Sub(p.sampleTime), time.Time{}
		p.fastest = min(p.fastest, p.last)
	}
	if p.waiting && !c.shouldPause() {
		p.waiting = false
		p.resume <- struct{}{}
	}
}

// shouldPause reports whether the next write should wait for replies. c.mu must be locked.
func (c *Conn) shouldPause() bool {
	p := c.pacing
	if p == nil || p.last/queueFactor <= p.fastest || !c.reading || c.appended-c.written >= maxRecord {
		return false
	}
	front := c.pending.front()
	return front != nil && c.requestEnd(front) <= c.written && !c.opts.BusyCPU.busyAt(c.lastRead)
}

// maxRecord is the capacity of a TLS record. Collecting more requests than this gains nothing.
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
	}
	c.mu.Lock()
	p.waiting = false
	if len(p.resume) > 0 {
		<-p.resume // the replies have arrived just after the timer fired
	}
}
