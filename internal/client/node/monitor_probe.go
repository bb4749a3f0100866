package node

import (
	"context"
	"errors"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/client/conn"
)

const (
	// probeTimeout is the time limit for a probe, besides the time that a new connection always takes.
	//
	// The limit is short, so that the pool notices quickly when a node has recovered. A new probe reaches the
	// recovered node immediately. An old probe reaches it only when TCP retransmits the lost packet, and TCP waits
	// twice as long before each further retransmission.
	probeTimeout = 750 * time.Millisecond

	// longProbeEvery means that every fourth probe gets a longer time limit, PoolOptions.DialTimeout up to
	// longProbeTimeout. This gives a slow node time to answer.
	longProbeEvery   = 4
	longProbeTimeout = 2 * time.Second
)

// An unanswered describes the time since the first probe that the node has not answered.
type unanswered struct {
	since   time.Time
	tooLong context.Context // ends after PoolOptions.SuspectAfter
	stop    context.CancelFunc
}

// endSilence forgets the unanswered probes.
func (m *monitor) endSilence() {
	if m.silence != nil {
		m.silence.stop()
		m.silence = nil
	}
}

// dueForSuspicion returns a channel that closes when the current silence has lasted too long, or nil if that changes nothing.
func (m *monitor) dueForSuspicion() <-chan struct{} {
	if m.silence == nil || m.pool.opts.SuspectAfter <= 0 || m.health() != Up {
		return nil
	}
	return m.silence.tooLong.Done()
}

// probe sends a PING, and returns nil as soon as the node shows a sign of life. A sign of life is the reply to the
// PING, any other data, or an accepted connection. If the node stays silent for SuspectAfter, it becomes Suspect.
// The probe may need a new connection, so a distant node gets the time for that too.
//
// n is the number of earlier probes.
func (m *monitor) probe(n int) error {
	select {
	// Discard the result of an earlier PING, if there is one. A result is left over if the previous call of `probe`
	// returned before its PING had finished, because the node showed another sign of life.
	case <-m.probeResult:
		m.probeResult = nil
	default:
	}
	if m.probeResult == nil { // start a new probe only if no probe is running
		result := make(chan error, 1)
		m.probeResult = result
		m.pool.goroutines.Go(func() { result <- m.sendProbe(n) })
	}
	if m.silence == nil {
		m.silence = &unanswered{since: time.Now()}
		m.silence.tooLong, m.silence.stop = await.FairTimeout(m.pool.ctx, m.pool.opts.SuspectAfter+m.pool.timeToConnect())
	}
	suspect := m.dueForSuspicion()
	for {
		select {
		case err := <-m.probeResult:
			m.probeResult = nil
			return err
		case <-m.signsOfLife:
			return nil
		case <-suspect:
			suspect = nil
			switch {
			case m.heardSince(m.silence.since):
				return nil
			case m.somethingIsLate():
				m.setHealth(Suspect, nil)
			}
		case <-m.pool.ctx.Done():
			return conn.ErrClosed
		}
	}
}

// sendProbe sends a PING and waits for the reply.
func (m *monitor) sendProbe(n int) (err error) {
	report, err := m.askBreaker()
	if err != nil {
		return err
	}
	defer func() {
		report(err)
		if errors.Is(err, context.DeadlineExceeded) && (n >= longProbeEvery-1 || m.pool.Patience() > 0) {
			m.openSlowly()
		}
	}()
	ctx, cancel := await.FairTimeout(background(m.pool.ctx), m.probeTimeout(n)+m.pool.timeToConnect())
	defer cancel()
	c, err := m.takeProbeConn(ctx)
	if isCheckRefused(err) {
		return nil // the node refused the cluster check, for example with LOADING, so it is alive
	}
	if err != nil {
		return err
	}
	err = runCmds(ctx, c, []handshakeCmd{{name: "PING", args: []any{"PING"}, tolerates: always}}) // even an error reply is a sign of life
	m.keepProbeConn(c, err == nil)
	return err
}

// openSlowly opens a connection for the next probe, if PoolOptions.DialTimeout allows more time than any probe has. The probes go
// on meanwhile, because this attempt may never notice that the node is back.
func (m *monitor) openSlowly() {
	if m.pool.opts.DialTimeout <= longProbeTimeout || m.openingSlowly.Swap(true) {
		return
	}
	m.pool.goroutines.Go(func() {
		defer m.openingSlowly.Store(false)
		if c, err := m.pool.open(background(m.pool.ctx), conn.Options{ReadBuffer: borrowedBuffer}); err == nil {
			m.keepProbeConn(c, true)
		}
	})
}

func (m *monitor) probeTimeout(n int) time.Duration {
	switch limit := m.pool.opts.DialTimeout; {
	case limit <= 0:
		return probeTimeout
	case n%longProbeEvery == longProbeEvery-1:
		return max(min(limit, longProbeTimeout), probeTimeout)
	default:
		return min(limit, probeTimeout)
	}
}

// takeProbeConn returns the connection for probes. The caller then owns this connection.
func (m *monitor) takeProbeConn(ctx context.Context) (*Conn, error) {
	m.pool.mu.Lock()
	c := m.probeConn
	m.probeConn = nil
	m.pool.mu.Unlock()
	if c != nil && m.pool.isReusable(c) {
		return c, nil
	}
	return m.pool.open(ctx, conn.Options{ReadBuffer: borrowedBuffer})
}

// keepProbeConn keeps the connection for the next probe, if it can still be used.
func (m *monitor) keepProbeConn(c *Conn, usable bool) {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	if !usable || m.probeConn != nil || m.pool.closed || c.generation != m.pool.generation {
		c.Abort(conn.ErrClosed)
		return
	}
	m.probeConn = c
	m.pool.trimLater()
}
