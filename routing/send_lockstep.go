package routing

import (
	"cmp"
	"context"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// To a server with node.Bugs.CutsPiledReplies, an exchange with a pop, or a script that may be one, is sent in lockstep: in parts, each when the one
// before has its replies. The server reads nothing of a part after it has begun to answer with data, so its replies cannot grow while
// they wait for the socket. So a part with data either fits into one read of the server, or ends with its only request for data. Other
// parts have any length, because each costs a round trip. A transaction is never divided: its data is all in its last reply, and the
// connection's own PING could get into it.
//
// Any other pipeline is sent whole, as in go-redis. If the server cuts its replies, no data is lost.

// maxShortReplies is how many numbers and statuses may precede the data of a longer part. They have less than a record, so that they
// cannot fill the socket.
const maxShortReplies = conn.MaxRecord / len(":-9223372036854775808\r\n")

// offerToShareRecord lets a short exchange that avoids the bugs share its TLS record with other calls of its lane.
func (e *exchange) offerToShareRecord(bugs node.Bugs) {
	size := e.requestBatch.Size()
	isSmall := e.Lane < node.LargeWriteLane && size <= conn.MaxRecord
	mayForge := e.hasScripts() && e.Node.Pool.IsolatesScripts()
	isFinal := e.preamble == nil && e.requestBatch.Block == 0 // otherwise the requests depend on the connection, or on the wait for it
	// An overloaded node has more pops in flight than with a pool, and each of them would lose its data at such a deadline.
	mayDropData := e.owner.strictDeadlines && !e.requestBatch.Deadline.IsZero() && e.mayPop()
	if isSmall && isFinal && !mayForge && !mayDropData && bugs.AllowsSharedRecords() {
		e.RecordBytes, e.RecordKind = size, node.KindOfRecord(e.Lane, e.hasScripts())
	}
}

// needsLockstep reports whether the batch gets the flag conn.Lockstep.
func (e *exchange) needsLockstep() bool {
	if !e.Conn.Server.Bugs.CutsPiledReplies || e.Use == node.Shared { // avoidBugs keeps data off a shared connection
		return false
	}
	return e.RecordBytes > 0 || e.requestBatch.PopsEnd > 0 || e.connFlags().Has(conn.MayPop)
}

// laterParts is the rest of an exchange whose first part has been submitted.
type laterParts struct {
	whole *conn.RequestBatch
	ends  []int // for each part, the number of replies that the exchange has after it
}

// submitFirstPart submits all requests, or their first part. In that case, it sets e.later.
func (e *exchange) submitFirstPart() error {
	ends := e.partEnds()
	if len(ends) <= 1 {
		return e.Conn.Submit(e.requestBatch)
	}
	first := e.requestBatch.NextPart(ends[0])
	if err := e.Conn.Submit(first); err != nil {
		return err
	}
	e.requestBatch, e.later = first, &laterParts{e.requestBatch, ends[1:]}
	return nil
}

// partEnds divides the requests: see laterParts.ends. It may return nil for a single part.
func (e *exchange) partEnds() (ends []int) {
	x := e.requestBatch
	if e.pacedPart > 0 {
		return []int{e.pacedPart, len(x.Ends)} // sendPacedPart divides the rest
	}
	if !x.Flags.Has(conn.Lockstep) || len(e.items) == 1 || x.Size() <= conn.MaxRecord {
		return nil
	}
	firstByte, firstReply, partHasData := 0, 0, false
	for n, i := range e.items {
		hasData, last := e.owner.mayPileUp(e.round.request(i).traits), e.lastReplyIndex(n)
		isTooLong := x.Ends[last]-firstByte > conn.MaxRecord && (partHasData || (hasData && last-firstReply > maxShortReplies))
		if n > 0 && isTooLong {
			firstReply = e.lastReplyIndex(n-1) + 1
			firstByte, partHasData = x.Ends[firstReply-1], false
			ends = append(ends, firstReply)
		}
		partHasData = partHasData || hasData
	}
	return append(ends, len(x.Ends))
}

// sendLaterParts is called when the first part has ended. It leaves e as if all requests had been one batch.
//
// Parts are still sent for longPollGrace after ctx has ended: if they failed, the caller might drop what the earlier ones have taken.
func (r *Router) sendLaterParts(ctx context.Context, e *exchange) {
	graced, stop := withGrace(ctx)
	defer stop()
	whole := e.later.whole
	for part := 0; ; part++ {
		e.Conn.Reclaim(e.requestBatch)
		whole.Collect(e.requestBatch)
		if e.broken != nil || whole.Answered() == len(whole.Ends) {
			break
		}
		var err error
		if e.pacedPart > 0 {
			err = r.sendPacedPart(ctx, e, whole)
		} else {
			err = r.sendPart(ctx, graced, e, whole.NextPart(e.later.ends[part]))
		}
		if err != nil {
			e.broken = err
			break
		}
	}
	e.requestBatch, e.later = whole, nil
}

// sendPart sends the part that follows e.requestBatch and waits for it, or returns why it was not sent.
//
// A part that is given up loses its data. So it is only sent if it can have twice the time of the part before it, up to replyGrace.
func (r *Router) sendPart(ctx, graced context.Context, e *exchange, part *conn.RequestBatch) error {
	before := e.requestBatch.Timing()
	needs, hasGrace := min(2*before.Took(), replyGrace), r.graceOf(ctx).write > 0
	if left := timeLeft(ctx); left < needs && (r.graceOf(ctx).endsAtDeadline || !hasGrace) {
		// Wait for the deadline. If the part failed earlier, the router would retry it, with too little time for its reply.
		return cmp.Or(r.life.Wait(ctx, time.Now().Add(left), nil), context.DeadlineExceeded)
	}
	if ctx.Err() != nil {
		// After ctx has ended, a part is sent only within the grace, and only if no unanswered request is a blocking pop, which
		// would delay the cancelled call.
		if _, blocks := e.unanswered(e.later.whole.Answered()); blocks || !hasGrace || graced.Err() != nil {
			return ctx.Err()
		}
	}
	if err := e.Conn.Submit(part); err != nil {
		return err
	}
	e.requestBatch, e.over = part, false
	if hasGrace {
		e.waitFor(context.Background(), needs)
	}
	if !e.waitOrWithdraw(ctx) {
		r.linger(ctx, e)
	}
	return nil
}
