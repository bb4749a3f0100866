package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/conn"
)

// ErrPoolTimeout means that the pool has reached PoolOptions.MaxBorrowed or MaxWatching, and no connection became free
// within PoolOptions.BorrowTimeout. It wraps redis.ErrPoolTimeout.
var ErrPoolTimeout = fmt.Errorf("too many connections to the node are busy: %w", redis.ErrPoolTimeout)

// ErrTooManyBlocked means that the number of blocked calls on the node has reached PoolOptions.MaxBlocked. With
// errors.Is, it matches redis.ErrPoolTimeout, which go-redis returns when its pool is exhausted.
var ErrTooManyBlocked error = tooManyBlocked{}

type tooManyBlocked struct{}

func (tooManyBlocked) Error() string { return "too many calls are blocked on the node" }

func (tooManyBlocked) Is(target error) bool { return target == redis.ErrPoolTimeout }

// `permits` is a semaphore that limits borrowed connections. It holds one element per borrowed connection.
type permits chan struct{}

// Borrow returns a connection for the caller's exclusive use. Release it with GiveBack. If no connection is idle,
// Borrow returns an Opening instead, and the caller must call Opening.Wait.
func (p *Pool) Borrow() (*Conn, *Opening) { return p.borrow(p.ctx, p.permits) }

// BorrowToBlock borrows a connection for a blocking command such as BLPOP. See Borrow for the results.
//
// These commands may hold a connection forever, so they have a separate limit, PoolOptions.MaxBlocked. At that limit,
// borrowing fails immediately with ErrTooManyBlocked.
func (p *Pool) BorrowToBlock() (*Conn, *Opening) { return p.borrow(p.ctx, p.blockPermits) }

func (p *Pool) hasBlockedCalls() bool { return len(p.blockPermits) > 0 }

// BorrowToWatch borrows a connection for WATCH. See Borrow for the results. Its limit is separate, because the user's
// function may need other connections while it holds this one.
func (p *Pool) BorrowToWatch() (*Conn, *Opening) { return p.borrow(p.ctx, p.watchPermits) }

// BorrowInBackground borrows a connection for an internal query of the client. See Borrow for the results. If a new
// connection must be dialled, the context of the dial is marked as background work: see IsBackground.
func (p *Pool) BorrowInBackground() (*Conn, *Opening) {
	return p.borrow(background(p.ctx), p.permits)
}

// borrow implements Borrow and its variants. It opens new connections with ctx, which must be derived from p.ctx.
func (p *Pool) borrow(ctx context.Context, from permits) (*Conn, *Opening) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.monitor.unavailable.Load(); err != nil {
		return nil, p.failedOpening(err)
	}
	select {
	case from <- struct{}{}:
		p.monitor.watchBlockedLocked()
	default:
		if from == p.blockPermits && !p.closed {
			return nil, p.failedOpening(fmt.Errorf("%w: slotmesh.Options.Limits.Blocked is %d", ErrTooManyBlocked, cap(from)))
		}
		return nil, p.openBorrowed(ctx, from, false)
	}
	if c := p.takeIdle(ctx, from); c != nil {
		return c, nil
	}
	return nil, p.openBorrowed(ctx, from, true)
}

// takeIdle borrows an idle connection. It returns nil if there is none. The
// caller must hold p.mu.
func (p *Pool) takeIdle(ctx context.Context, from permits) *Conn {
	for n := len(p.idle) - 1; n >= 0; n-- {
		c := p.idle[n]
		if c.Server.unchecked && !IsBackground(ctx) {
			continue
		}
		p.idle = slices.Delete(p.idle, n, n+1)
		if p.isReusable(c) {
			p.borrowed[c] = from
			return c
		}
	}
	return nil
}

// isReusable reports whether an idle connection is still open and has not expired.
func (p *Pool) isReusable(c *Conn) bool {
	c.Expire(p.opts.MaxIdleTime)
	return !c.Closing()
}

// openBorrowed opens a connection for one borrower. The caller must hold p.mu.
//
// If the borrower gives up, the dial normally continues, so that a later borrower can use the connection. At most
// maxUnclaimed dials may continue in this way. Further abandoned dials are cancelled.
func (p *Pool) openBorrowed(ctx context.Context, from permits, hasPermit bool) *Opening {
	if p.closed {
		return p.failedOpening(conn.ErrClosed)
	}
	o := p.newOpening()
	ctx, cancel := context.WithCancel(ctx)
	unclaimed := false
	o.onLeave = func(c *Conn) { // onLeave is called with p.mu held
		dialing := c == nil && o.err == nil
		if unclaimed = dialing && p.unclaimed < maxUnclaimed; unclaimed {
			p.unclaimed++
		} else {
			cancel()
		}
		if c != nil {
			p.giveBackLocked(c)
		}
	}
	p.goroutines.Go(func() {
		defer cancel()
		c, err := p.openWithPermit(ctx, from, hasPermit)
		p.mu.Lock()
		defer p.mu.Unlock()
		if unclaimed {
			p.unclaimed--
		}
		if c == nil {
			o.deliver(nil, err)
			return
		}
		p.retireOutdated(c)
		p.borrowed[c] = from
		if o.left {
			p.giveBackLocked(c)
			return
		}
		o.deliver(c, nil)
	})
	return o
}

// openWithPermit opens a connection for a borrower. If hasPermit is false, it first waits for a permit. Another
// borrower may give back a connection during that wait. openWithPermit then returns that connection instead of opening
// a new one.
func (p *Pool) openWithPermit(ctx context.Context, from permits, hasPermit bool) (*Conn, error) {
	if !hasPermit {
		if err := p.waitForPermit(ctx, from); err != nil {
			return nil, err
		}
		p.mu.Lock()
		c := p.takeIdle(ctx, from)
		p.mu.Unlock()
		if c != nil {
			return c, nil
		}
	}
	c, err := p.connect(ctx, conn.Options{ReadBuffer: borrowedBuffer})
	if err != nil {
		<-from
	} else if !IsBackground(ctx) {
		p.renewLogin(ctx, c)
	}
	return c, err
}

// waitForPermit waits until one more connection may be borrowed.
func (p *Pool) waitForPermit(ctx context.Context, from permits) error {
	var timeout <-chan time.Time
	if p.opts.BorrowTimeout > 0 {
		timeout = time.After(p.opts.BorrowTimeout)
	}
	select {
	case from <- struct{}{}:
		return nil
	case <-timeout:
		p.timeouts.Add(1)
		return ErrPoolTimeout
	case <-ctx.Done():
		return conn.ErrClosed
	}
}

// GiveBack returns a borrowed connection. The pool closes the connection if it accepts no more
// requests, or if some of its requests are still unanswered.
func (p *Pool) GiveBack(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.giveBackLocked(c)
}

func (p *Pool) giveBackLocked(c *Conn) {
	<-p.borrowed[c]
	delete(p.borrowed, c)
	p.makeIdle(c)
}

// trimLater makes sure that trimIdle runs within surplusFor. The caller must hold p.mu.
func (p *Pool) trimLater() {
	if p.trimmer == nil {
		p.trimmer = time.AfterFunc(surplusFor, p.trimIdle)
	}
}

// trimIdle closes all idle connections except the maxIdle that were used last. It also closes those that a late reply has
// left behind, once they are idle: the probe's, and the spares of the lanes. Tracked lanes keep theirs for the cached values.
func (p *Pool) trimIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	surplus := max(0, len(p.idle)-maxIdle)
	for _, c := range p.idle[:surplus] {
		p.goroutines.Go(c.Close)
	}
	p.idle, p.trimmer = slices.Delete(p.idle, 0, surplus), nil

	spares := []*Conn{p.monitor.probeConn}
	for i := range HugeReadLane * maxShared {
		if i%maxShared > 0 {
			spares = append(spares, p.shared[i].conn.Load())
		}
	}
	for _, c := range spares {
		if c == nil {
			continue
		}
		if c.Expire(spareFor); !c.Closing() {
			p.trimLater()
		}
	}
}
