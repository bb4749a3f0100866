package node

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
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

	confirmed time.Time // when that attempt ended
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

// Health returns the health of the node.
func (p *Pool) Health() Health { return p.monitor.health() }

// maxSlowTime is how long the pool assumes that a Suspect node is slow but has not failed. A node that stays Suspect
// for longer is treated like a node that is Down.
const maxSlowTime = time.Second

// LongUnavailable reports whether the node is Down, or has been Suspect for at least
// maxSlowTime.
func (p *Pool) LongUnavailable() bool {
	err := p.monitor.unavailable.Load()
	return err != nil && (err.Health == Down || time.Since(err.Since) >= maxSlowTime)
}

// Outage returns for how long the node has been unavailable. It returns 0 if the node has never answered, if its connections
// may just be slow, or if no recent probe confirms the outage, because probes stop while nobody needs the node.
func (p *Pool) Outage() time.Duration {
	err := p.monitor.unavailable.Load()
	if err == nil || p.lastBugs.Load() == nil || p.Patience() > 0 || time.Since(err.confirmed) > longProbeTimeout+2*maxProbePause {
		return 0
	}
	return time.Since(err.Since)
}

// MayBePaused reports whether the node is unavailable because it has stopped answering, less than `longest` ago. A node
// that refuses connections is not paused.
func (p *Pool) MayBePaused(longest time.Duration) bool {
	err := p.monitor.unavailable.Load()
	unnoticed := conn.LateAfter + p.opts.SuspectAfter
	return err != nil && p.failureMode.kind.Load() == silent && unnoticed+time.Since(err.Since) < longest
}

// ProbeSoon shortens the pause before the next probe of an unavailable node, for a call that will not wait long.
func (p *Pool) ProbeSoon() {
	select {
	case p.monitor.hurry <- struct{}{}:
	default:
	}
}

// InDemand reports whether a caller has recently wanted to send something to the node, or
// still waits for a reply.
func (p *Pool) InDemand() bool { return p.monitor.inDemand() }

// Unavailable returns an *UnavailableError if the node is Suspect or Down, and nil otherwise.
//
// The pool stops probing an unavailable node when nobody needs it. Calling Unavailable starts the probes again.
func (p *Pool) Unavailable() error {
	err := p.monitor.unavailable.Load()
	if err == nil {
		return nil
	}
	p.monitor.noteDemand()
	if !p.monitor.watching.Load() {
		p.failureMode.kind.Store(noFailure) // nobody has looked for a while
		p.monitor.startWatching()
	}
	return err
}

// ProbeForBlocked probes the node now if it has blocked calls. If the node is silent, it becomes Suspect.
func (p *Pool) ProbeForBlocked() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.monitor.probeForBlockedLocked()
}

// A HealthChange is a change of the health of a node.
type HealthChange struct {
	From, To Health
	Down     time.Duration // how long the node was unavailable, if To is Up
	Cause    error         // nil if To is Up, or if the client still waits for the reply to a probe
}
