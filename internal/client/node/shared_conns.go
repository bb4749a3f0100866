package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/fairtime"
)

// A sharedConn is one of the connections that all callers share. Pool.mu guards all fields but the first.
type sharedConn struct {
	conn    atomic.Pointer[conn.Conn]
	opening *Opening // the new connection while it is being opened, otherwise nil
	refused *Opening // the last attempt, if it has failed although another connection was open
	retryAt time.Time
}

const (
	// maxLaneWait is how long callers wait for a connection to open if there is a substitute.
	maxLaneWait = 2 * conn.LateAfter

	// laneRetryPause is how long they then keep to the substitute, if the connection was refused.
	laneRetryPause = time.Second
)

// Shared returns a shared connection of a lane, or an Opening to pass to AwaitShared.
//
// It takes the lane's first connection that is not stalled, or else the last one. Huge replies take the least busy one.
func (p *Pool) Shared(l Lane) (*conn.Conn, *Opening) {
	if c := p.first(l); c != nil && !l.IsHuge() {
		return c, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.health.unavailable.Load(); err != nil {
		return nil, p.failedOpening(err)
	}
	var best *conn.Conn
	for i := range Lane(maxShared) {
		s := &p.shared[l*maxShared+i]
		c := s.conn.Load()
		if c != nil && i > 0 {
			c.Expire(surplusFor) // whatever has silently dropped the first connection may have dropped an unused one too
		}
		switch {
		case c == nil || c.Closing():
			if i == 0 && p.takeOver(l, s) {
				return s.conn.Load(), nil
			}
			return nil, p.openShared(l, s)
		case c.Accepts() && (!l.IsHuge() || c.Unanswered() == 0):
			return c, nil
		case best == nil || !l.IsHuge() || c.Unanswered() < best.Unanswered():
			best = c
		}
	}
	return best, nil
}

// AwaitShared waits for an Opening that Shared has returned for the lane l. It returns a connection of another lane,
// and that lane, if the node refuses the new one, or if that takes maxLaneWait or a quarter of the time that is left in ctx.
func (p *Pool) AwaitShared(ctx context.Context, l Lane, o *Opening) (*conn.Conn, Lane, error) {
	var hurry <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		hurry = time.After(time.Until(deadline) / 4)
	}
	select {
	case <-o.done:
	case <-o.slow:
	case <-hurry:
	case <-ctx.Done():
	}
	select {
	case <-o.done:
	default:
		if c, other := p.substitute(l, false); c != nil && ctx.Err() == nil {
			return c, other, nil
		}
	}
	c, err := o.Wait(ctx)
	if err != nil && ctx.Err() == nil {
		if c, other := p.substitute(l, true); c != nil {
			return c, other, nil
		}
	}
	return c, l, err
}

// openShared opens a connection for s, unless one is already being opened. The caller must hold p.mu.
func (p *Pool) openShared(l Lane, s *sharedConn) *Opening {
	switch other, _ := p.substitute(l, true); {
	case s.opening != nil:
		return s.opening
	case p.closed:
		return p.failedOpening(conn.ErrClosed)
	case time.Now().Before(s.retryAt) && other != nil:
		return s.refused
	}
	o := p.newOpening()
	slow, stop := fairtime.WithTimeout(p.ctx, maxLaneWait)
	s.opening, o.slow = o, slow.Done()
	p.goroutines.Go(func() {
		defer stop()
		timer := time.AfterFunc(conn.LateAfter, p.startWatching)
		defer timer.Stop()
		c, err := p.connectInLane(l)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.retireOutdated(c)
		if c != nil {
			p.putShared(s, c)
		} else if other, _ := p.substitute(l, true); other != nil {
			s.refused, s.retryAt = o, time.Now().Add(laneRetryPause)
		}
		// Deliver the result only if the callers are still waiting. If the node became unavailable during the dial,
		// they have already received an error.
		if s.opening == o {
			s.opening = nil
			o.deliver(c, err)
		}
	})
	return o
}

// putShared stores c in s. If s already has a usable connection, putShared closes c. The caller
// must hold p.mu.
func (p *Pool) putShared(s *sharedConn, c *conn.Conn) {
	old := s.conn.Load()
	if p.closed || old != nil && !old.Closing() {
		c.Abort(conn.ErrClosed)
		return
	}
	s.conn.Store(c)
	p.keepRetired(old)
}
