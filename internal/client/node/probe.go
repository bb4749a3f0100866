package node

import (
	"context"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/fairtime"
)

const (
	// probeTimeout is the time limit for a probe, besides the time that a new connection always takes.
	//
	// The limit is short, so that the pool notices quickly when a node has recovered. A new probe reaches the
	// recovered node immediately. An old probe reaches it only when TCP retransmits the lost packet, and TCP waits
	// twice as long before each further retransmission.
	probeTimeout = 750 * time.Millisecond

	// longProbeEvery means that every fourth probe gets a longer time limit, PoolOptions.DialTimeout. This gives a
	// slow node time to answer.
	longProbeEvery = 4
)

// An unanswered describes the time since the first probe that the node has not answered.
type unanswered struct {
	since   time.Time
	tooLong context.Context // ends after PoolOptions.SuspectAfter
	stop    context.CancelFunc
}

// endSilence forgets the unanswered probes.
func (h *healthState) endSilence() {
	if h.silence != nil {
		h.silence.stop()
		h.silence = nil
	}
}

// probe sends a PING, and returns nil as soon as the node shows a sign of life. A sign of life is the reply to the
// PING, any other data, or an accepted connection. If the node stays silent for SuspectAfter, it becomes Suspect.
// The probe may need a new connection, so a distant node gets the time for that too.
//
// n is the number of earlier probes.
func (p *Pool) probe(n int) error {
	select {
	// Discard the result of an earlier PING, if there is one. A result is left over if the previous call of `probe`
	// returned before its PING had finished, because the node showed another sign of life.
	case <-p.health.probeResult:
		p.health.probeResult = nil
	default:
	}
	if p.health.probeResult == nil { // start a new probe only if no probe is running
		result := make(chan error, 1)
		p.health.probeResult = result
		p.goroutines.Go(func() { result <- p.sendProbe(n) })
	}
	if p.health.silence == nil {
		p.health.silence = &unanswered{since: time.Now()}
		p.health.silence.tooLong, p.health.silence.stop = fairtime.WithTimeout(p.ctx, p.opts.SuspectAfter+p.timeToConnect())
	}
	var suspect <-chan struct{}
	if p.opts.SuspectAfter > 0 && p.Health() == Up {
		suspect = p.health.silence.tooLong.Done()
	}
	for {
		select {
		case err := <-p.health.probeResult:
			p.health.probeResult = nil
			return err
		case <-p.signsOfLife:
			return nil
		case <-suspect:
			switch suspect = nil; {
			case p.heardSince(p.health.silence.since):
				return nil
			case p.somethingIsLate():
				p.setHealth(Suspect, nil)
			}
		case <-p.ctx.Done():
			return conn.ErrClosed
		}
	}
}

// heardSince reports whether any shared connection has received data from the node since t.
func (p *Pool) heardSince(t time.Time) bool {
	for i := range p.shared {
		if c := p.shared[i].conn.Load(); c != nil && c.HeardSince(t) {
			return true
		}
	}
	return false
}

// sendProbe sends a PING and waits for the reply.
func (p *Pool) sendProbe(n int) (err error) {
	report, err := p.askBreaker()
	if err != nil {
		return err
	}
	defer func() { report(err) }()
	ctx, cancel := fairtime.WithTimeout(background(p.ctx), p.probeTimeout(n)+p.timeToConnect())
	defer cancel()
	c, err := p.takeProbeConn(ctx)
	if isCheckRefused(err) {
		return nil // the node refused the cluster check, for example with LOADING, so it is alive
	}
	if err != nil {
		return err
	}
	err = runStep(ctx, c, "PING", "PING")
	if isRefusal(err) {
		err = nil // even an error reply proves that the node is alive
	}
	p.keepProbeConn(c, err == nil)
	return err
}

func (p *Pool) probeTimeout(n int) time.Duration {
	switch limit := p.opts.DialTimeout; {
	case limit <= 0:
		return probeTimeout
	case n%longProbeEvery == longProbeEvery-1:
		return max(limit, probeTimeout)
	default:
		return min(limit, probeTimeout)
	}
}

// takeProbeConn returns the connection for probes. The caller then owns this connection.
func (p *Pool) takeProbeConn(ctx context.Context) (*conn.Conn, error) {
	p.mu.Lock()
	c := p.probeConn
	p.probeConn = nil
	p.mu.Unlock()
	if c != nil && p.isReusable(c) {
		return c, nil
	}
	return p.open(ctx, conn.Options{ReadBuffer: borrowedBuffer})
}

// keepProbeConn keeps the connection for the next probe, if it can still be used.
func (p *Pool) keepProbeConn(c *conn.Conn, usable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !usable || p.probeConn != nil || p.closed || c.Generation != p.generation {
		c.Abort(conn.ErrClosed)
		return
	}
	p.probeConn = c
}
