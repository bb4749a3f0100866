package node

import (
	"sync/atomic"
	"time"
)

// Health tells whether a node answers.
type Health uint32

const (
	Up      Health = iota // the node answers, as far as the pool knows
	Suspect               // a probe has been unanswered for PoolOptions.SuspectAfter
	Down                  // the breaker is open: several attempts to connect have failed in a row
)

// String returns "up", "suspect" or "away". The text for Down must stay "away", because it appears in data that users
// may have stored, such as metrics.
func (h Health) String() string {
	switch h {
	case Up:
		return "up"
	case Suspect:
		return "suspect"
	default:
		return "away"
	}
}

// An UnavailableError means that a request was not sent, because the node is Suspect or Down.
type UnavailableError struct {
	Health Health
	Since  time.Time
	Err    error // error of the last probe or attempt to connect; nil if the probe is still unanswered
}

func (e *UnavailableError) Error() string {
	text := "the node is down"
	if e.Health == Suspect {
		text = "the node answers nothing, not even a probe"
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

func (e *UnavailableError) Unwrap() error { return e.Err }

// A healthState holds the health of a node, and the state of the goroutine watchHealth. The mutex Pool.mu guards the
// fields lateReplies and `quiet`.
type healthState struct {
	unavailable atomic.Pointer[UnavailableError] // the error that callers get while the node is unavailable; nil if the node is Up
	lastWanted  atomic.Int64                     // last time that a caller wanted to send something; Unix time in nanoseconds
	lastOutcome atomic.Pointer[error]            // what the breaker was last told
	watching    atomic.Bool                      // watchHealth is running; written under Pool.mu
	lateReplies []lateReply
	quiet       bool // blocked calls wait for a sign of life from the node

	// Only watchHealth uses these fields.
	probeResult chan error  // receives the result of the current probe; nil if no probe is running
	silence     *unanswered // nil if the last probe was answered
}

func (c *healthState) current() Health {
	if err := c.unavailable.Load(); err != nil {
		return err.Health
	}
	return Up
}

// lastFailure returns why the last probe or attempt to connect has failed, or nil if it has succeeded.
func (c *healthState) lastFailure() error {
	if err := c.lastOutcome.Load(); err != nil {
		return *err
	}
	return nil
}

// Health returns the health of the node.
func (p *Pool) Health() Health { return p.health.current() }

// maxSlowTime is how long the pool assumes that a Suspect node is slow but has not failed. A node that stays Suspect
// for longer is treated like a node that is Down.
const maxSlowTime = time.Second

// LongUnavailable reports whether the node is Down, or has been Suspect for at least
// maxSlowTime.
func (p *Pool) LongUnavailable() bool {
	err := p.health.unavailable.Load()
	return err != nil && (err.Health == Down || time.Since(err.Since) >= maxSlowTime)
}

// InDemand reports whether a caller has recently wanted to send something to the node, or
// still waits for a reply.
func (p *Pool) InDemand() bool {
	if time.Since(time.Unix(0, p.health.lastWanted.Load())) < probedAfterUse || p.hasBlockedCalls() {
		return true
	}
	for i := range p.shared {
		if c := p.shared[i].conn.Load(); c != nil && c.HasWaitingCallers() {
			return true
		}
	}
	return false
}

// Unavailable returns an *UnavailableError if the node is Suspect or Down, and nil otherwise.
//
// The pool stops probing an unavailable node when nobody needs it. Calling Unavailable starts the probes again.
func (p *Pool) Unavailable() error {
	err := p.health.unavailable.Load()
	if err == nil {
		return nil
	}
	p.health.lastWanted.Store(time.Now().UnixNano())
	if !p.health.watching.Load() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.startWatchingLocked()
	}
	return err
}

// A HealthChange is a change of the health of a node.
type HealthChange struct {
	From, To Health
	Down     time.Duration // how long the node was unavailable, if To is Up
	Cause    error         // nil if To is Up, or if the client still waits for the reply to a probe
}

// setHealth sets the health to h. If the health changes, setHealth reports the change, with
// the given cause.
func (p *Pool) setHealth(h Health, cause error) {
	p.updateHealth(func(Health) Health { return h }, cause)
}

// updateHealth sets the health to next(current). If this changes the health, it reports the change with the given
// cause.
func (p *Pool) updateHealth(next func(was Health) Health, cause error) {
	p.notifying.Lock()
	defer p.notifying.Unlock()
	c := p.applyHealth(next, cause)
	if c.From != c.To && p.opts.OnChange != nil {
		p.opts.OnChange(c)
	}
}

// applyHealth sets the health to next(current). It returns the change without reporting it.
func (p *Pool) applyHealth(next func(was Health) Health, cause error) HealthChange {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.health.current()
	h := next(was)
	err := &UnavailableError{Health: h, Since: time.Now(), Err: cause}
	if was != Up {
		before := p.health.unavailable.Load()
		err.Since = before.Since
		if cause == nil {
			err.Err = before.Err
		}
	}
	c := HealthChange{From: was, To: h, Cause: cause}
	switch {
	case p.closed || was == Up && h == Up:
		return HealthChange{From: was, To: was}
	case h == Up:
		c.Down = time.Since(err.Since)
		p.health.unavailable.Store(nil)
		p.suspendShared(nil)
	case was == Up:
		select {
		case <-p.signsOfLife: // discard any old signal: only activity from now on shows that the node has recovered
		default:
		}
		p.health.unavailable.Store(err)
		p.health.lastWanted.Store(time.Now().UnixNano())
		p.suspendShared(err)
		p.startWatchingLocked()
	default:
		p.health.unavailable.Store(err)
	}
	return c
}

// suspendShared suspends the shared connections, or resumes them if err is nil. A suspended connection rejects new
// exchanges. When suspending, it also returns err to all callers that are waiting for a shared connection to open. The
// caller must hold p.mu.
func (p *Pool) suspendShared(err *UnavailableError) {
	for i := range p.shared {
		s := &p.shared[i]
		if c := s.conn.Load(); c != nil {
			c.SetSuspended(err != nil)
		}
		if o := s.opening; o != nil && err != nil {
			s.opening = nil
			o.deliver(nil, err)
		}
	}
}
