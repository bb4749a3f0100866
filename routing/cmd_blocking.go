package routing

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// A pop is a blocking command that takes data, such as BLPOP. Nothing ends its wait safely: closing the connection can
// lose an element, and CLIENT UNBLOCK crashes Redis 6.2 to 7.2 while writes are paused. So a pop that may have to end
// early waits in steps. Each step is the same command with a short timeout, and a cancelled call reads the reply to the
// running one.

const (
	// popStep is the timeout of one step.
	popStep = time.Second
	// blockTolerance is how inexactly a wait may end. Servers check these timeouts only every 100 ms.
	blockTolerance = 100 * time.Millisecond
	// endless stands for the timeout of a command that has none.
	endless = 100 * 365 * 24 * time.Hour
)

// errNotDue is the result of a step that has taken nothing, and of the commands behind a step. They go into the next round.
var errNotDue = errors.New("the command has not run yet")

// blockState is the state of an op that blocks, or that is behind a step.
type blockState struct {
	end       time.Time   // when the caller's timeout ends; zero before the first attempt
	due       time.Time   // when the timeout of the last attempt ends
	shortened redis.Cmder // copy of the command with that timeout, or nil
	waited    bool        // a step has ended without data
	owed      bool        // the op is behind a pop that has taken data
}

// planWaits gives each blocking command of e the time that is left of its timeout. Timeouts in a pipeline add up: two
// BLPOPs of 5 s each end after 10 s.
//
// If a pop has to wait in steps, the requests behind it are left for the next round, or else they would overtake it.
// Steps are needed if ctx can end, and behind Sentinel, which cuts the connections of a master that it demotes.
func (r *Router) planWaits(ctx context.Context, e *exchange) {
	if e.wire.Block == 0 {
		return
	}
	now := time.Now()
	e.wire.Block = 0
	for n, i := range e.items {
		if e.round.route(i).block == 0 {
			continue
		}
		op := e.round.Op(i)
		b, timeout := &op.state().block, op.Block
		if timeout < 0 {
			timeout = endless
		}
		if b.end.IsZero() {
			b.end = now.Add(max(0, e.wire.Block)).Add(timeout)
		}
		info, known := command.LookupArgs(op.Cmd.Args())
		if !known || !info.HasBlockTimeout() {
			e.wire.Block = addBlockTimes(e.wire.Block, op.Block)
			continue
		}
		wait := max(time.Millisecond, min(timeout, b.end.Sub(now)))
		e.wire.Block = addBlockTimes(e.wire.Block, min(wait, op.Block)) // not just a step, which is late while writes are paused
		shorten := op.Block > 0 && wait < timeout-blockTolerance
		if op.isPop() && (ctx.Done() != nil || r.opts.MasterName != "") {
			e.step, e.wire.Brief = op, true
			if limit := min(popStep, timeLeft(ctx)); limit < wait {
				wait, shorten, e.goesOn = limit, true, true
			}
		}
		if b.due, b.shortened = now.Add(wait), nil; shorten {
			b.shortened = redis.NewCmd(ctx, info.WithBlockTimeout(op.Cmd.Args(), wait)...)
		}
		if e.step != nil {
			e.items, e.behind = e.items[:n+1], e.items[n+1:]
			return
		}
	}
}

// isPop reports whether op blocks until it can take data. WAIT and MIGRATE block for other reasons.
func (op *Op) isPop() bool {
	return op.Block != 0 && op.Flags&Repeatable == 0 && len(op.Tx) == 0 && !isWait(op.Name()) && op.Name() != "migrate"
}

// The method `request` returns the command to send: op.Cmd, or a copy with a shorter timeout. The reply always goes to
// op.Cmd.
func (op *Op) request() redis.Cmder {
	if op.retry != nil && op.retry.block.shortened != nil {
		return op.retry.block.shortened
	}
	return op.Cmd
}

// endsEmpty reports whether a reply only says that the step of e has timed out. If it comes much too early, somebody has
// ended the whole wait with CLIENT UNBLOCK.
func (e *exchange) endsEmpty(reply []byte) bool {
	kind := string(reply[:3])
	return e.goesOn && (kind == "_\r\n" || kind == "*-1" || kind == "$-1") && time.Until(e.step.retry.block.due) <= blockTolerance
}

// leaveBehind gives a result to the requests that were not sent because of a step, and appends them to `failed`.
func (e *exchange) leaveBehind(failed []*Op) []*Op {
	for _, i := range e.behind {
		op := e.round.Op(i)
		if e.err != nil {
			e.settle(op, e.step.res)
		} else {
			op.res, op.state().block.owed = unanswered(FaultUnsent, errNotDue), e.step.res.executed
		}
		failed = append(failed, op)
	}
	return failed
}

// goesOn reports whether op simply goes into the next round, which is no retry. Once a pop waits, it also goes on after
// refusals that a single long wait would not have met.
func (op *Op) goesOn(v *verdict) bool {
	s := op.state()
	switch left := s.block.end.Sub(v.now); {
	case s.outOfOrder:
		return false
	case op.res.err == errNotDue:
	case s.block.waited && left > 0 && refusesOnlyNewCommands(&op.res):
		s.notBefore = v.now.Add(min(left, popStep))
	default:
		return false
	}
	if s.routed = v.slots; s.block.waited {
		s.restart()
		s.target, s.asking, s.attempts = "", false, 1
	}
	return true
}

func refusesOnlyNewCommands(res *result) bool {
	if res.fault == FaultRefused {
		code, _, _ := strings.Cut(res.err.Error(), " ")
		return code == "OOM" || code == "MISCONF" || errors.Is(res.err, ErrTooManyBlocked)
	}
	return res.fault == FaultTryAgain || res.fault == FaultNoReplicas || res.fault == FaultBusy
}

// restartWaits gives blocking commands new retry limits for each outage. A BLPOP can block for days, and its node may
// fail several times in that period. If a command has blocked for as long as a step, the previous outage is over.
//
// The parameter `sent` is the time when the ops were last sent.
func restartWaits(ops []*Op, sent time.Time) {
	if time.Since(sent) < popStep {
		return
	}
	for _, op := range ops {
		f := op.res.fault
		endsBlock := f == FaultUnblocked || f == FaultBroken || f == FaultClusterDown || rules[f].follow
		if endsBlock && op.retry.block.end.After(sent) {
			op.retry.restart()
		}
	}
}

// restart gives an op new limits for its waits and redirections.
func (s *retryState) restart() {
	s.waitsSince, s.fresh, s.hops, s.cuts = time.Time{}, s.retries, hops{}, 0
}
