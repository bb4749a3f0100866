package routing

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
)

// OnSlowCall adds a function that is called for each call that is slow or fails, as Trace.Slow and Trace.Failed define that.
// Unlike those, it gets the context of the call, and can be added at any time. The rules for the functions of a Trace apply.
func (r *Router) OnSlowCall(f func(context.Context, Slow)) {
	for {
		old, all := r.onSlowCall.Load(), []func(context.Context, Slow){f}
		if old != nil {
			all = slices.Concat(*old, all)
		}
		if r.onSlowCall.CompareAndSwap(old, &all) {
			return
		}
	}
}

// timesCalls reports whether anybody wants to know of slow or failed calls.
func (r *Router) timesCalls() bool { return r.trace.times() || r.onSlowCall.Load() != nil }

// report ends the timing of a call, and reports it if it was slow or has failed. `failed` are the ops that have had an error.
func (r *Router) report(ctx context.Context, c *call, all round, failed []*Op, err error) {
	if c.begun.IsZero() {
		return
	}
	took := time.Since(c.begun)
	c.begun = time.Time{}
	slow := took >= r.trace.threshold() && all.Len() > 0 && !mayBlock(all) && !c.times.blocks
	failure := firstNodeFailure(failed)
	if failure == nil && err != nil {
		failure = c.times.failure
	}
	if !slow && failure == nil {
		return
	}
	s := Slow{Op: all.Name(), Ops: all.Len(), Slot: all.route(0).slot, Took: took, Err: err}
	f := s
	if failure != nil {
		f.Err, f.fault = failure.Err, failure.res.fault
		f.explain(failure.retry.account, failure.retry.addr)
		s.failed, s.failedAt, s.fault = r.trace != nil && r.trace.Failed != nil, f.Addr, f.fault
	}
	if slow {
		c.times.endRound()
		c.times.account.add(delay{cause: cause{what: forSlotMap}, took: c.times.slotMap})
		if s.explain(c.times.account, ""); r.trace != nil && r.trace.Slow != nil {
			r.trace.Slow(s)
		}
	}
	if failure != nil {
		if s = f; r.trace != nil && r.trace.Failed != nil {
			r.trace.Failed(f)
		}
	}
	if hooks := r.onSlowCall.Load(); hooks != nil {
		for _, hook := range *hooks {
			hook(ctx, s)
		}
	}
}

// explain sets s.Waited and s.Addr from an account. `last` is the node at which the call has failed, if it has.
func (s *Slow) explain(a account, last string) {
	a = a.largest(s.Took)
	s.Waited, s.Addr, s.awaited = a.String(), last, 0
	if len(a) == 0 {
		return
	}
	s.awaited = a[0].what
	if last == "" || timedOut(s.Err) { // a timeout is not the fault of the last node
		s.Addr = a[0].addr
	}
}

// mayBlock reports whether some request may wait at its node on purpose.
func mayBlock(all round) bool {
	for i := range all.Len() {
		if all.route(i).block != 0 {
			return true
		}
	}
	return false
}

// firstNodeFailure returns the first op that has failed for another reason than its command or its caller, or nil.
func firstNodeFailure(ops []*Op) *Op {
	var blockedAt []string // where a blocking command has waited until the deadline, and the commands behind it too
	for _, op := range ops {
		if parts := op.parts(); len(parts) > 0 {
			if part := firstNodeFailure(parts); part != nil {
				return part
			}
		} else if op.isNodeFailure() {
			if !timedOut(op.Err) || !slices.Contains(blockedAt, op.retry.addr) {
				return op
			}
		} else if op.Block != 0 && op.retry != nil && timedOut(op.Err) {
			blockedAt = append(blockedAt, op.retry.addr)
		}
	}
	return nil
}

func (op *Op) isNodeFailure() bool {
	switch err := op.Err; {
	case err == nil, op.retry == nil, op.res.executed, errors.Is(err, context.Canceled), errors.Is(err, ErrClosed):
		return false
	case op.retry.postponed: // its batch sends it again
		return false
	case isReply(err) && op.Flags&Distrusted != 0 && op.Outcome == Done && !strings.Contains(errtext.Loggable(err.Error()), " "):
		return false // a script has used the code of a refusal, with words of its own
	case isReply(err):
		return errtext.Outage(err.Error()) || errtext.BadCredentials(err.Error())
	default:
		// A deadline is a usual end of a blocking command, unless its own timeout should have ended it before.
		end := op.retry.block.end
		overdue := !end.IsZero() && op.retry.ended.Sub(end) > blockTolerance
		return op.Block == 0 || overdue || op.res.fault != FaultContext && op.res.err != context.DeadlineExceeded && op.res.err != errEmptyStep
	}
}
