package routing

import (
	"context"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A node builds all replies that it is asked for, even if its link can carry only a few of them before the deadline. So after a deadline
// has ended a read of large values in the middle, the next such reads are paced: they borrow a connection, and ask in parts for what
// can still arrive. A paced read that gets all its replies ends that.

// paceMargin is how many times more a part asks for than is expected to arrive. A part that ended in time would leave the link idle
// for a round trip.
const paceMargin = 2

// fitting returns how many replies to ask for, if each takes `pace`.
func fitting(pace time.Duration, deadline time.Time, most int) int {
	if pace <= 0 {
		return most
	}
	return int(min(max(1, paceMargin*(time.Until(deadline)/pace+1)), time.Duration(most)))
}

// planPace sets e.pacedPart if e has far more reads of large values than can arrive. The lane must be chosen.
func (e *exchange) planPace() {
	x := e.requestBatch
	if !e.movable || x.Deadline.IsZero() || len(x.Ends) != len(e.items) || !e.mayLeaveLane() {
		return
	}
	if n := fitting(time.Duration(e.Node.Pace.Load()), x.Deadline, len(e.items)); n < len(e.items) {
		e.pacedPart, e.alone = n, true
	}
}

// notePace learns from a read that was paced or has not got all its replies.
func (e *exchange) notePace(answered int) {
	own, missing := e.requestBatch.Timing().Own, int64(len(e.items)-answered)
	switch {
	case e.broken == nil:
		e.Node.Pace.Store(0)
	case e.broken == context.DeadlineExceeded && e.movable && answered > 0 && own.Bytes/int64(answered)*missing > node.HugeBytes:
		e.Node.Pace.Store(int64(own.Took) / int64(answered))
	}
}

// sendPacedPart sends the part that follows e.requestBatch and waits for it, or returns why it was not sent.
func (r *Router) sendPacedPart(ctx context.Context, e *exchange, whole *conn.RequestBatch) error {
	if err := r.life.EndedByNow(ctx); err != nil {
		return err
	}
	before, answered := e.requestBatch, whole.Answered()
	pace := before.Timing().Own.Took / time.Duration(before.Answered())
	part := whole.NextPart(answered + fitting(pace, whole.Deadline, len(whole.Ends)-answered))
	if err := e.Conn.Submit(part); err != nil {
		return err
	}
	e.requestBatch, e.over = part, false
	if !e.waitOrWithdraw(ctx) {
		r.linger(ctx, e)
	}
	return nil
}
