package conn

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// ErrProtocol means that the node has sent something that is not a valid reply, or a reply
// that answers no request.
var ErrProtocol = errors.New("invalid reply")

var errUnrequested = fmt.Errorf("%w: nobody asked for it", ErrProtocol)

// A RejectedError means that the node has sent an error reply before the first request, for example because it has
// too many clients.
type RejectedError struct{ Reply string }

func (e *RejectedError) Error() string { return errUnrequested.Error() + ": " + e.Reply }

func (e *RejectedError) Unwrap() error { return errUnrequested }

// deliver assigns c.pieces to the batches that they answer, or handles the error of the scanner. c.mu must be locked.
func (c *Conn) deliver(invalid error) error {
	if invalid != nil {
		if !c.inReply {
			c.expected = c.expectsReply()
		}
		return c.rejectReply(invalid)
	}
	for i := 0; i < len(c.pieces) && invalid == nil && c.closeErr == nil; i++ {
		if p := &c.pieces[i]; p.ends != nil {
			invalid = c.deliverRun(p)
		} else {
			invalid = c.deliverPiece(p)
		}
	}
	c.check.keepPrevious()
	return invalid
}

// deliverRun gives each batch its replies of a run at once, unless something must look at each of them. c.mu must be locked.
func (c *Conn) deliverRun(run *piece) (invalid error) {
	c.noteSignOfLife() // a reply that nobody expects closes the connection
	for ends, begin := run.ends, 0; len(ends) > 0 && invalid == nil && c.closeErr == nil; {
		x, n := c.pending.front(), 1
		if x != nil {
			n = min(len(ends), x.count()-x.received)
		}
		if replies := run.bytes[begin:ends[n-1]]; x != nil && c.takesAtOnce(x, n, replies) {
			c.notePiece(x, len(replies))
			switch {
			case x.abandoned:
			case len(x.Ends) <= 1 && len(replies) <= maxTiny: // cheaper than to note it for store
				x.replies.addTiny(replies)
			default:
				c.wanted = append(c.wanted, piece{bytes: replies, ends: ends[:n], begin: begin, to: x})
			}
			c.addReplies(x, n)
		} else {
			n, replies = 1, run.bytes[begin:ends[0]]
			invalid = c.deliverPiece(&piece{bytes: replies, seen: len(replies), cost: int64(len(replies)), kind: resp.Kind(replies[0])})
		}
		ends, begin = ends[n:], ends[n-1]
	}
	return invalid
}

// takesAtOnce reports whether n plain replies are the next ones of x, and need no further look. It then charges them to the budget
// of x, or proves its marker. c.mu must be locked.
func (c *Conn) takesAtOnce(x *RequestBatch, n int, replies []byte) bool {
	if x.end(x.received+n-1) > c.written || c.check.doubted || x.Flags.Has(IsLogin) || c.opts.Listener != nil || x.Budgets != nil {
		return false
	}
	if x.marker != nil {
		isQuoted := x.marker.isQuotedBy(replies)
		if isQuoted {
			c.markers.prove()
		}
		return isQuoted
	}
	if token := c.markers.token(); token != nil && len(replies) > len(token) && bytes.Contains(replies, token) {
		return false
	}
	return x.Budget == nil || x.abandoned || (x.paid == nil && x.Budget.spendIfCovered(int64(len(replies)), &c.opts.ReplyLimits))
}

// deliverPiece handles a piece that is no run. It returns the reason for closing the connection, or nil. c.mu must be locked.
func (c *Conn) deliverPiece(p *piece) error {
	if !c.inReply {
		c.expected = c.expectsReply()
	}
	c.inReply = !p.isLast()
	if (p.irregular || c.check.doubted || c.markers.token() != nil) && (c.expected || p.kind == resp.Push) {
		c.checkPiece(c.pending.front(), p)
		if c.closeErr != nil {
			return nil
		}
	}
	if c.opts.Listener != nil || c.opts.OnPush != nil {
		c.listen(p.bytes, p.kind == resp.Push, p.isLast())
	}
	switch {
	case p.kind == resp.Push:
		if x := c.pending.front(); c.expected && !x.abandoned {
			c.wanted = append(c.wanted, piece{kind: resp.Push, to: x})
		}
	case c.expected:
		if p.kind != 0 { // not just attributes, which may belong to a push message
			c.noteSignOfLife()
		}
		c.addPiece(c.pending.front(), p)
	case p.kind == resp.Error && p.isLast() && p.isWhole():
		return c.rejected(p)
	case p.kind != 0:
		return errUnrequested
	}
	return nil
}

// noteSignOfLife restarts the read timeout. c.mu must be locked.
func (c *Conn) noteSignOfLife() { c.lastPiece, c.rechecks, c.overdue = c.lastRead, 0, 0 }

// rejected handles an error reply that has come before its request was complete. It returns the reason for closing the
// connection. c.mu must be locked.
func (c *Conn) rejected(reply *piece) error {
	text := strings.TrimSpace(string(reply.bytes[1:]))
	if c.written == 0 {
		return &RejectedError{Reply: text}
	}
	x := c.pending.front()
	if x == nil || c.check.doubted || c.unwritten(x) || !errtext.BadRequest(text) {
		return errUnrequested
	}
	c.addPiece(x, reply)
	return io.EOF
}

// errOtherTooLarge means that the reply to an earlier batch exceeded Options.ReplyLimits. This closes the
// connection, so the later batches fail too.
var errOtherTooLarge = errors.New("the connection was closed, because the reply to another command was too large")

// rejectReply handles an error from the reply parser, c.scan. It returns the reason for closing the connection. c.mu
// and c.storing must be locked.
func (c *Conn) rejectReply(err error) error {
	if !errors.Is(err, resp.ErrReplyTooLarge) || !c.expected || c.check.doubted || c.scan.Kind() == resp.Push {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if x := c.pending.front(); !x.abandoned {
		x.replies.largest, x.replies.announced = math.MaxInt, math.MaxInt
		x.fail(err)
	}
	return errOtherTooLarge
}

// expectsReply reports whether a reply may arrive now. This is true once the oldest unanswered request has been passed
// to Write. The caller must hold c.mu.
//
// A reply that arrives any earlier belongs to no request. Accepting it would send all later replies to the wrong
// callers.
func (c *Conn) expectsReply() bool {
	x := c.pending.front()
	return x != nil && x.end(x.received) <= c.written
}

// addPiece adds a piece of a reply to x, the first pending batch. x stays first in the queue until its reply is
// complete, even if its caller gives up. So all pieces of one reply go to the same batch.
func (c *Conn) addPiece(x *RequestBatch, p *piece) {
	c.notePiece(x, len(p.bytes))
	if (x.Budget != nil || x.Budgets != nil) && !x.abandoned {
		c.charge(x, p)
	}
	if !x.abandoned {
		p.to = x
		c.wanted = append(c.wanted, *p)
	}
	if !p.isLast() {
		if x.abandoned && p.missing > hugeReply {
			c.leaveAbandoned(x)
		}
		return
	}
	if x.Flags.Has(IsLogin) && p.kind != resp.Error && p.seen != len(resp.OK) { // AUTH has no other replies
		x.received = x.count() - 1
	}
	c.addReplies(x, 1)
}

// addReplies counts n complete replies to x, the first pending batch. c.mu must be locked.
func (c *Conn) addReplies(x *RequestBatch, n int) {
	c.noteReplies(n)
	x.received += n
	if !x.complete() {
		return
	}
	c.stopClock(x, c.lastRead)
	c.pending.pop()
	if x.doubted && c.check.doubted {
		c.check.withheld = append(c.check.withheld, x)
	} else if !x.ended {
		x.ended = true
		c.completed = append(c.completed, x)
	}
	if x.marker == nil {
		c.check.answered = x
	} else if x.marker.isProven {
		spareMarkers.Put(x.marker)
	}
	if c.Closing() {
		c.closeIfUnused()
	}
}
