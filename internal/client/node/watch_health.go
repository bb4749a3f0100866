package node

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

const (
	// probedAfterUse is how long the pool keeps probing an unavailable node after the last attempt to use it.
	probedAfterUse = 5 * time.Second

	// The pause between probes starts at minProbePause and doubles each time, up to maxProbePause. A successful
	// probe resets it.
	minProbePause = 60 * time.Millisecond
	maxProbePause = 500 * time.Millisecond
)

// watchHealth probes the node until the node is known to answer, or until no caller needs the
// node any more.
func (p *Pool) watchHealth() {
	p.health.endSilence()
	pause := minProbePause
	for n := 0; p.keepWatching(); n++ {
		if err := p.probe(n); err == nil {
			p.noteAnswer()
			pause = minProbePause
			if !p.keepWatching() {
				return
			}
		} else {
			p.noteFailure(err)
		}
		timer := time.NewTimer(pause + rand.N(pause/8))
		select {
		case <-timer.C:
		case <-p.signsOfLife:
			p.noteAnswer()
		case <-p.ctx.Done():
		}
		timer.Stop()
		pause = min(2*pause, maxProbePause)
	}
}

// keepWatching reports whether watchHealth must continue.
func (p *Pool) keepWatching() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	needed := !p.closed && (p.Health() == Up && p.isInDoubt() || p.Health() != Up && p.InDemand())
	p.health.watching.Store(needed)
	return needed
}

// isInDoubt reports whether the node may be unavailable. That is true in two cases:
//   - A reply is late, or opening a connection takes too long.
//   - The breaker is open, and a client call needs the node.
//
// p.mu must be locked.
func (p *Pool) isInDoubt() bool {
	return p.somethingIsLateLocked() || p.breakerIsOpen() && p.InDemand()
}

// somethingIsLate reports whether a reply is late, opening a connection takes too long, or a node with blocked calls
// has been quiet for too long.
func (p *Pool) somethingIsLate() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.somethingIsLateLocked()
}

func (p *Pool) somethingIsLateLocked() bool {
	p.health.lateReplies = slices.DeleteFunc(p.health.lateReplies, func(l lateReply) bool { return !l.conn.StillLate(l.reply) })
	if len(p.health.lateReplies) > 0 || p.health.quiet && p.hasBlockedCalls() {
		return true
	}
	for i := range p.shared {
		if o := p.shared[i].opening; o != nil && !o.nodeAnswers && time.Since(o.start) >= conn.LateAfter {
			return true
		}
	}
	return false
}

// noteAnswer marks the node as Up, because the node has answered.
//
// It also marks each connection that still has a late reply as stalled, so that other requests avoid that connection.
// The node is working, so the delay must be a problem of that connection.
func (p *Pool) noteAnswer() {
	p.health.endSilence()
	for _, l := range p.takeLateReplies() {
		l.conn.MarkStalled(l.reply) // first, or the calls that wait for the node would rush into this connection
	}
	p.setHealth(Up, nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.health.quiet = false
	for i := range p.shared {
		if o := p.shared[i].opening; o != nil {
			o.nodeAnswers = true
		}
	}
}

// noteFailure records that a connection or a probe has failed.
func (p *Pool) noteFailure(cause error) {
	if _, forbidden := cause.(*UnavailableError); forbidden {
		cause = p.health.lastFailure() // the breaker did not allow the attempt, so there is no new cause
	}
	p.updateHealth(func(was Health) Health {
		if p.breakerIsOpen() && !p.hasWorkingConn() {
			return Down
		}
		return was
	}, cause)
}

// hasWorkingConn reports whether a shared connection is usable, or another one has just had a reply, as that of a waiting
// worker does every second. If so, the node is not Down, even if new connections fail. The caller must hold p.mu.
func (p *Pool) hasWorkingConn() bool {
	recently := time.Now().Add(-2 * time.Second)
	if slices.ContainsFunc(p.allConns(), func(c *conn.Conn) bool { return c.Usable() && c.HeardSince(recently) }) {
		return true
	}
	for i := range p.shared {
		if c := p.shared[i].conn.Load(); c != nil && c.Usable() {
			return true
		}
	}
	return false
}

func (p *Pool) breakerIsOpen() bool { return p.opts.Breaker != nil && p.opts.Breaker.IsOpen() }

// noteSignOfLife records that an unavailable node has sent data or accepted a connection.
func (p *Pool) noteSignOfLife() {
	select {
	case p.signsOfLife <- struct{}{}:
	default:
	}
}

// A lateReply is a reply that conn.Options.OnLate has reported as late.
type lateReply struct {
	conn  *conn.Conn
	reply int64
}

// noteLateReply is called when a reply on c is late. The pool then probes the node on a
// separate connection.
func (p *Pool) noteLateReply(c *conn.Conn, reply int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.health.lateReplies = append(p.health.lateReplies, lateReply{c, reply})
	p.startWatchingLocked()
}

// takeLateReplies returns the late replies and forgets them.
func (p *Pool) takeLateReplies() []lateReply {
	p.mu.Lock()
	defer p.mu.Unlock()
	late := p.health.lateReplies
	p.health.lateReplies = nil
	return late
}

// startWatching starts watchHealth, unless it is already running.
func (p *Pool) startWatching() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.startWatchingLocked()
}

// startWatchingLocked is like startWatching, but the caller must hold p.mu.
func (p *Pool) startWatchingLocked() {
	if !p.health.watching.Load() && !p.closed {
		p.health.watching.Store(true)
		p.goroutines.Go(p.watchHealth)
	}
}
