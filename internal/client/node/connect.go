package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
)

// A ConnectError means that no connection could be opened. So the node has not received the
// request.
type ConnectError struct {
	Dialed bool // true if dialling succeeded and only the handshake failed
	Err    error
}

func (e *ConnectError) Error() string {
	if e.Dialed {
		return "connecting: " + e.Err.Error()
	}
	return e.Err.Error()
}

func (e *ConnectError) Unwrap() error { return e.Err }

// connect opens a connection and does the handshake, if the breaker allows it.
func (p *Pool) connect(ctx context.Context, opts conn.Options) (*Conn, error) {
	report, err := p.monitor.allowDial()
	if err != nil {
		return nil, err
	}
	opts.Markers = &p.markers
	c, err := p.open(ctx, opts)
	report(err)
	return c, err
}

// openForMarkers is conn.MarkerSupport.Open.
func (p *Pool) openForMarkers(ctx context.Context) (*conn.Conn, error) {
	c, err := p.open(background(ctx), conn.Options{})
	if err != nil {
		return nil, err
	}
	// The handshake may have been empty. A full server, or a balancer without one, would then seem to close connections at a marker.
	isLasting := func(answer string) bool { return !errtext.ClosesConnection(answer) && !errtext.TryLater(answer) }
	if err := runCmds(ctx, c, []handshakeCmd{{name: "PING", args: []any{"PING"}, tolerates: isLasting}}); err != nil {
		c.Close()
		return nil, err
	}
	return c.Conn, nil
}

// open opens a connection and does the handshake. It adds the options that all connections have to opts. If there is a
// Listener, it also enables CLIENT TRACKING.
func (p *Pool) open(ctx context.Context, opts conn.Options) (_ *Conn, err error) {
	p.dials.Add(1)
	report := p.failureMode.watch(ctx)
	defer func() { report(err) }()
	p.mu.Lock()
	generation := p.generation
	p.mu.Unlock()
	begun := time.Now()
	dialing, cancel := withLimit(ctx, p.opts.DialTimeout)
	defer cancel()
	nc, err := dial(dialing, p.opts.Dial)
	if err != nil {
		p.failures.Add(1)
		return nil, p.orClosed(&ConnectError{Err: withHint(err)})
	}
	dialed, renewals := time.Now(), p.renewals.Load()
	greeting, cancel := withLimit(ctx, p.opts.DialTimeout)
	defer cancel()
	c, _, err := Open(greeting, nc, p.opts.Handshake, p.connOptions(opts))
	if err != nil {
		p.failures.Add(1)
		err = withHint(err)
		if p.lastBugs.Load() == nil {
			// Suggest checking the TLS options only if the pool has never connected. One successful connection proves
			// that they are correct.
			err = withClosedHint(nc, &p.opts.Handshake, err)
		}
		return nil, p.orClosed(&ConnectError{Dialed: true, Err: err})
	}
	p.withoutTLS.Store(!c.mayUseTLS)
	p.lastBugs.Store(new(c.Server.Bugs))
	took := time.Since(begun)
	p.greetTime.Note(time.Since(dialed))
	p.connectTime.Note(took)
	p.anyConnectTime.Note(took)
	c.generation, c.renewals = generation, renewals
	return c, nil
}

// withLimit returns the context for a dial or for a handshake. A limit of 0 or less is none.
func withLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit <= 0 {
		return ctx, func() {}
	}
	return await.FairTimeout(ctx, limit)
}

// dial calls PoolOptions.Dial. A dialer keeps the first deadline that it sees, although that of await.FairTimeout moves.
// So its timeout says nothing about the node if this process has lost more than a quarter of the time.
func dial(ctx context.Context, open func(context.Context) (net.Conn, error)) (net.Conn, error) {
	closeLate := func(nc net.Conn) { _ = nc.Close() }
	deadline, limited := ctx.Deadline()
	if !limited {
		return await.CallOrUndo(ctx, open, closeLate)
	}
	allowed := time.Until(deadline)
	fixed, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	nc, err := await.CallOrUndo(fixed, open, closeLate)
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		if moved, _ := ctx.Deadline(); moved.Sub(deadline) > max(0, allowed/4) {
			err = fmt.Errorf("%w (%w: this process was too busy meanwhile)", err, ErrInconclusive)
		}
	}
	return nc, err
}

// orClosed returns err, or conn.ErrClosed if the pool was closed.
func (p *Pool) orClosed(err error) error {
	if p.ctx.Err() != nil {
		return conn.ErrClosed
	}
	return err
}
