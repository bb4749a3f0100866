package routing

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A confirmation ends each exchange of a call with WAIT or WAITAOF, on a connection of its own. These commands count only the writes
// of their connection, so a request is confirmed where it has run, also after a redirection or a retry.
type confirmation struct {
	waits []redis.Cmder // only their arguments are used while the call runs

	// required is the n of batch.WithReplicas: a write with fewer replicas fails. It is 0 for a pipeline, whose own commands
	// get the counts.
	required int64

	mu    sync.Mutex // guards `least`, because exchanges with long polls finish concurrently
	least []waitResult
}

// A waitResult is the reply to WAIT, which has one number, or to WAITAOF, which has two. The zero value means that there was none.
type waitResult struct {
	counts []int64
	err    error
}

// newConfirmation returns the confirmation that package batch has asked for.
func newConfirmation(ctx context.Context, m *marks.Replicas) *confirmation {
	milliseconds := (min(m.Timeout, endless) + time.Millisecond - 1).Milliseconds() // 0 would mean no limit
	return &confirmation{waits: []redis.Cmder{redis.NewCmd(ctx, "wait", m.N, milliseconds)}, required: int64(m.N)}
}

// covers reports whether the request must be confirmed. A pipeline's WAIT counts at each master that it uses.
func (e *exchange) covers(q *request) bool {
	return e.confirmation.required == 0 || q.traits&command.Changes != 0
}

// planConfirmation is called before the requests are encoded.
func (e *exchange) planConfirmation() {
	if !slices.ContainsFunc(e.items, func(i int) bool { return e.covers(e.round.request(i)) }) {
		e.confirmation = nil
		return
	}
	e.some |= dispatch.Exclusive | once // WAIT counts only on this connection
}

func (e *exchange) writeConfirmation() {
	x := e.requestBatch
	for _, wait := range e.confirmation.waits {
		e.err = cmp.Or(e.err, writeCommand(x, wait.Args()))
		x.Block = addBlockTimes(x.Block, waitTime(wait))
	}
}

// readWait decodes reply n into `wait`, and returns its error. That is never safe to retry, because the writes before it have run.
func (e *exchange) readWait(wait redis.Cmder, n, slot int, decoder *decode.Decoder) error {
	if n >= e.requestBatch.Answered() {
		return &Error{Op: command.CloneName(wait.Name()), Addr: e.Node.Addr, Slot: slot, Attempts: 1, Outcome: Unknown, Err: e.broken}
	}
	err := decoder.Reply(wait, e.requestBatch.Reply(n), false)
	e.checkAuth(replied(err))
	return asExecuted(e.explain(wait.Name(), err))
}

// waitResult returns the result of e.confirmation.waits[i].
func (e *exchange) waitResult(i int, decoder *decode.Decoder) waitResult {
	reply := redis.NewCmd(context.Background(), e.confirmation.waits[i].Args()...)
	if err := e.readWait(reply, e.lastReplyIndex(len(e.items)-1)+1+i, AnySlot, decoder); err != nil {
		return waitResult{err: err}
	}
	if n, ok := reply.Val().(int64); ok {
		return waitResult{counts: []int64{n}}
	}
	counts, err := reply.Int64Slice()
	return waitResult{counts, err}
}

// shortfall returns why the writes of e lack their required replicas, or nil.
func (e *exchange) shortfall(decoder *decode.Decoder) error {
	required := e.confirmation.required
	if required == 0 {
		return nil
	}
	got := e.waitResult(0, decoder)
	if unanswered, ok := got.err.(*Error); ok {
		got.err = unanswered.Err
	}
	switch {
	case got.err != nil:
		return fmt.Errorf("%w: WAIT has failed: %w", dispatch.ErrNotReplicated, got.err)
	case len(got.counts) != 1 || got.counts[0] < required:
		return fmt.Errorf("%w: WAIT has counted %v of %d", dispatch.ErrNotReplicated, slices.Min(append(got.counts, required)), required)
	}
	return nil
}

// failUnconfirmed is called for an op that has run in an exchange with a shortfall. Its commands keep their values and their own
// errors, except redis.Nil: callers take that for a success, and SET with GET has written all the same.
func (e *exchange) failUnconfirmed(op *operation, shortfall error) {
	err := &Error{Op: command.CloneName(op.Name()), Addr: e.Node.Addr, Slot: op.Slot, Outcome: Done, Err: shortfall}
	for _, cmd := range op.Tx {
		cmd.SetErr(firstFailure(cmd.Err(), err))
	}
	if op.res.err == nil || op.res.err == redis.Nil {
		op.res.err, op.Err = err, err
		op.Cmd.SetErr(err)
	}
}

// noteCounts adds the replies of e to the result of a pipeline's waits, if e has run a command.
func (e *exchange) noteCounts(decoder *decode.Decoder) {
	c := e.confirmation
	if c.required > 0 || !slices.ContainsFunc(e.items, func(i int) bool { return e.round.op(i).res.executed }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.least {
		got, least := e.waitResult(i, decoder), &c.least[i]
		for n := range min(len(got.counts), len(least.counts)) {
			got.counts[n] = min(got.counts[n], least.counts[n])
		}
		*least = waitResult{got.counts, cmp.Or(least.err, got.err)}
	}
}

// runConfirmed is like Router.runOps, and gives each of `waits` the smallest numbers that any master has returned for it. Call
// the result with the first error of the commands. It completes the waits, and returns the first error of all.
func (r *Router) runConfirmed(ctx context.Context, ops []*operation, waits []redis.Cmder) (finish func(first error) error) {
	keepTogether(ops)
	c := r.calls.get()
	confirmed := &confirmation{waits: waits, least: make([]waitResult, len(waits))}
	c.confirmation, c.times.blocks = confirmed, true
	c.first = round{ops: ops}
	_ = r.run(ctx, c)
	r.calls.put(c)
	var uncounted error // of a write that may have run where no WAIT has answered
	if i := slices.IndexFunc(ops, func(op *operation) bool { return op.Outcome == Unknown && op.Flags&dispatch.Repeatable == 0 }); i >= 0 {
		uncounted = ops[i].Err
	}
	return func(first error) error {
		ofCommands := first
		for i, wait := range waits {
			err := cmp.Or(confirmed.least[i].err, uncounted)
			switch counts := confirmed.least[i].counts; {
			case err != nil:
			case counts == nil:
				err = ofCommands // no command has run, so WAIT has nothing to count
			default:
				err = r.decoder.Reply(wait, waitReply(counts), false)
			}
			wait.SetErr(err)
			first = firstFailure(first, err)
		}
		return first
	}
}

// keepTogether keeps the ops from the replicas. If their keys have one slot, those without keys go to its master too.
func keepTogether(ops []*operation) {
	lowest, highest := math.MaxInt, 0
	for _, op := range ops {
		op.Flags &^= dispatch.FromReplica
		if op.Slot != AnySlot {
			lowest, highest = min(lowest, op.Slot), max(highest, op.Slot)
		}
	}
	for _, op := range ops {
		if op.Slot == AnySlot && lowest >= highest {
			op.Slot = highest
		}
	}
}

func waitReply(counts []int64) (reply []byte) {
	if len(counts) != 1 {
		reply = resp.AppendArray(reply, len(counts))
	}
	for _, n := range counts {
		reply = resp.AppendInt(reply, n)
	}
	return reply
}
