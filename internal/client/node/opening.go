package node

import (
	"container/list"
	"context"
	"time"
)

// An Opening represents a shared connection that is being opened, or the place of a borrower in its wait queue. Callers wait for
// the connection with Wait.
type Opening struct {
	p           *Pool
	start       time.Time
	done        chan struct{}
	slow        <-chan struct{} // closed after maxLaneWait; only for a shared connection
	conn        *Conn           // the fields `conn` and `err` are set before the channel `done` is closed
	err         error
	nodeAnswers bool // true if the node has answered a probe, which shows that only this dial is slow; guarded by Pool.mu

	// These fields are for a borrower. Pool.mu guards all but the first.
	checkout      checkout
	place         *list.Element // in its wait queue; nil once the wait has ended
	pipelinePlace *list.Element // in waitingPipelines
	deadline      time.Time     // or zero
	atLimit       bool          // it waits for more than a dial
	reserved      bool          // it has room in a record of conn; set before `done` is closed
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
	var timeout <-chan time.Time
	if q := o.checkout.queue; q != nil {
		o.noteDeadline(ctx)
		if q.timeout > 0 {
			ticker := time.NewTicker(q.timeout)
			defer ticker.Stop()
			timeout = ticker.C
		}
	}
	for {
		select {
		case <-o.done:
			return o.conn, o.err
		case <-timeout:
			o.p.timeOut(o)
		case <-ctx.Done():
			o.Leave()
			return nil, ctx.Err()
		}
	}
}

func (o *Opening) noteDeadline(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok {
		o.p.mu.Lock()
		defer o.p.mu.Unlock()
		o.deadline = deadline
	}
}

// Leave tells the pool that the caller no longer wants the connection. A borrowed connection goes back to the pool.
func (o *Opening) Leave() {
	if o.checkout.queue == nil {
		return
	}
	o.p.mu.Lock()
	defer o.p.mu.Unlock()
	switch {
	case o.place != nil:
		o.p.failBorrower(o, context.Canceled)
		o.p.serve() // the next request may be smaller
	case o.conn != nil:
		if o.reserved {
			o.conn.CancelReservation()
		}
		o.p.giveBackWhenAnswered(o.conn)
	}
}
