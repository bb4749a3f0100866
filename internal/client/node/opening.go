package node

import (
	"context"
	"time"
)

// An Opening represents a connection that is being opened. Callers wait for the connection
// with Wait.
type Opening struct {
	p           *Pool
	start       time.Time
	done        chan struct{}
	slow        <-chan struct{} // closed after maxLaneWait; only for a shared connection
	conn        *Conn           // the fields `conn` and `err` are set before the channel `done` is closed
	err         error
	nodeAnswers bool        // true if the node has answered a probe, which shows that only this dial is slow; guarded by Pool.mu
	onLeave     func(*Conn) // called when the caller that wants to borrow the connection gives up; nil for a shared connection
	left        bool        // the caller that wanted to borrow the connection has given up; guarded by Pool.mu
}

func (p *Pool) newOpening() *Opening {
	return &Opening{p: p, start: time.Now(), done: make(chan struct{})}
}

// failedOpening returns an Opening that has already failed.
func (p *Pool) failedOpening(err error) *Opening {
	o := p.newOpening()
	o.deliver(nil, err)
	return o
}

func (o *Opening) deliver(c *Conn, err error) {
	o.conn, o.err = c, err
	close(o.done)
}

// Wait waits until the connection is open, and returns it. Each caller that received the Opening must call either
// Wait or Leave, exactly once.
//
// The possible errors are ctx.Err(), conn.ErrClosed, ErrPoolTimeout, ErrTooManyBlocked, *UnavailableError and
// *ConnectError.
func (o *Opening) Wait(ctx context.Context) (*Conn, error) {
	select {
	case <-o.done:
		return o.conn, o.err
	case <-ctx.Done():
		o.Leave()
		return nil, ctx.Err()
	}
}

// Leave tells the pool that the caller no longer wants the connection. A borrowed connection goes back to the pool.
func (o *Opening) Leave() {
	if o.onLeave != nil {
		o.p.mu.Lock()
		defer o.p.mu.Unlock()
		o.left = true
		o.onLeave(o.conn)
	}
}
