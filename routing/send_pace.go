package routing

import (
	"context"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A node builds all replies that it is asked for, even if its link can carry only a few of them before the deadline. So right after a
// deadline has ended a read of large values in the middle, such reads are paced: they borrow a connection, and ask in parts for what can
// still arrive. The link may have recovered, so a paced read must have the time for further round trips.

const (
	// paceMargin is how many times more a part asks for than is expected to arrive. A part that ended in time would leave the link
	// idle for a round trip.
	paceMargin = 2

	// tripsToPace is what a paced read needs on a link that has recovered: a dial, TLS, the handshake and two parts, and one for the values.
	tripsToPace = 6
)

// fitting returns how many replies to ask for, if each takes `pace`.
func fitting(pace time.Duration, deadline time.Time, most int) int {
	if pace <= 0 {
		return most
	}
	return int(min(max(1, paceMargin*(time.Until(deadline)/pace+1)), time.Duration(most)))
}

// planPace sets e.pacedPart if e has far more reads of large values than can arrive. The lane must be chosen. Reads that another
// node can serve are not paced, because they must be able to leave a node that hangs.
func (e *exchange) planPace() {
	x, pace := e.requestBatch, e.Node.Pace.Get()
	if pace == 0 || !e.isMovable() || e.mayUseAnyNode() || len(x.Ends) != len(e.items) || !e.mayLeaveLane() {
		return
	}
	hasTime := !x.Deadline.IsZero() && time.Until(x.Deadline) >= tripsToPace*e.Node.Pool.Distance()
	if n := fitting(pace, x.Deadline, len(e.items)); hasTime && n < len(e.items) {
		e.pacedPart, e.some = n, e.some|dispatch.Exclusive
	}
}

// notePace learns from a read that has not got all its replies.
func (e *exchange) notePace(answered int) {
	own, missing := e.requestBatch.Timing().Own, int64(len(e.items)-answered)
	if e.broken == context.DeadlineExceeded && e.isMovable() && answered > 0 && own.Bytes/int64(answered)*missing > node.HugeBytes {
		e.Node.Pace.Set(own.Took / time.Duration(answered))
	}
}

// sendPacedPart sends the part that follows e.requestBatch and waits for it, or returns why it was not sent.
func (r *Router) sendPacedPart(ctx context.Context, e *exchange, whole *conn.RequestBatch) error {
	if err := r.life.EndedByNow(ctx); err != nil {
		return err
	}
	e.Node.Pace.Set(0) // a whole part has arrived, so the link is much faster than it was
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
