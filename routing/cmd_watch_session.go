package routing

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// errSessionEnded is the error of a command that was sent after the callback of Watch had returned.
var errSessionEnded = errors.New("the function that Watch called has returned, so its transaction has ended")

// The method `ops` creates an Op for each command, or a single Op if the commands are a transaction.
func (s *Session) ops(ctx context.Context, cmds []redis.Cmder) (ops []*Op, err error) {
	if isTransaction(cmds) {
		op, err := s.r.prepareTransaction(ctx, cmds)
		if err != nil {
			return nil, err
		}
		return []*Op{op}, s.checkSlot(op)
	}
	for _, cmd := range cmds {
		op, err := s.op(ctx, cmd)
		if _, refused := err.(*Error); err != nil && !refused {
			err = refuse(cmd, err)
		}
		if err != nil {
			return nil, err
		}
		if err := s.checkSlot(op); err != nil {
			return nil, err
		}
		ops = append(ops, op)
	}
	return ops, nil
}

// The method `op` creates the Op for cmd. It differs from Router.Op in how it treats a command without keys. A Session
// simply sends such a command to its own node, whereas the Router might reject it or send it to several nodes.
func (s *Session) op(ctx context.Context, cmd redis.Cmder) (*Op, error) {
	switch cmd.Name() {
	case "watch":
		return s.r.watchOp(cmd)
	case "unwatch":
		return &Op{Cmd: cmd, Slot: AnySlot, Flags: Repeatable}, nil
	}
	info, err := s.r.lookup(ctx, cmd.Args())
	if err != nil {
		return nil, err
	}
	s.r.moveScanToMaster(info.Name, cmd)
	if info.Flags&command.Keyless != 0 && info.Flags&command.Connection == 0 {
		op := &Op{Cmd: cmd, Slot: AnySlot, Flags: opFlags(info.Flags), Block: blockTime(info, cmd.Args())}
		return op, command.CheckArgs(cmd.Args())
	}
	op, err := s.r.Op(ctx, cmd)
	return &op, err
}

// checkSlot returns an error if the keys of op are not in the slot of the session.
func (s *Session) checkSlot(op *Op) error {
	if op.Slot == AnySlot || op.Slot == s.slot {
		return nil
	}
	return refuse(op.Cmd, fmt.Errorf("%w: the watched keys are in slot %d, and the keys of this command in slot %d: "+
		"read them with the client, outside of the transaction", ErrCrossSlot, s.slot, op.Slot))
}

// The method `run` sends ops and stores their results. s.mu must be locked.
func (s *Session) run(ctx context.Context, ops opRound) {
	err := s.r.life.EndedByNow(ctx)
	if s.conn == nil {
		err = errSessionEnded
	}
	if err != nil {
		s.r.abandon(ops, err)
		return
	}
	if s.migrating != nil {
		for _, op := range ops {
			if err := s.migrating.check(ctx, s.r, op); err != nil {
				s.failure = &result{fault: FaultTryAgain, err: err}
				s.r.abandon(ops, err)
				return
			}
			t := op.state()
			t.target, t.asking = s.node.Addr, true
		}
	}
	loader := codeLoader{r: s.r}
	for _, op := range ops {
		if len(op.Tx) > 0 || op.Flags&Distrusted != 0 {
			loader.loadAhead(ctx, op, s.node.Addr)
		}
	}
	s.send(ctx, ops)
	for _, op := range ops {
		s.finish(ctx, op)
	}
}

// send sends ops in one write and waits for the replies.
func (s *Session) send(ctx context.Context, ops opRound) {
	e := s.r.exchanges.get(s.node)
	e.carry(&ops, ReadMaster, false)
	for i := range ops {
		to := ops.route(i)
		e.add(i, &to)
	}
	e.Use, e.Conn = node.Pinned, s.conn
	e.times = s.times
	if s.times != nil {
		s.times.blocks = s.times.blocks || mayBlock(&ops)
		defer s.times.endRound()
	}
	if s.r.needsSteps(ctx, ops) {
		s.r.sendInSteps(ctx, e)
		return
	}
	s.r.start(ctx, e)
	s.r.finish(ctx, e, nil)
}

// finish handles the result of an op. It sets the error of the op, and records whether the callback of Watch may run
// again.
func (s *Session) finish(ctx context.Context, op *Op) {
	name := op.Name()
	if op.res.executed {
		op.storeCutReply()
		s.r.noteMissingCode(op)
	} else {
		s.fail(ctx, op)
		if s.times != nil && s.times.failure == nil && name != "unwatch" && op.isNodeFailure() {
			s.times.failure = op
		}
	}
	switch {
	case name == "watch":
		s.armed = s.armed || op.Outcome != NotExecuted
	case name == "unwatch" && op.Err == nil, len(op.Tx) > 0 && (op.res.executed || op.Err == redis.TxFailedErr):
		s.armed = false
	}
	if op.Outcome != NotExecuted && !isWait(name) && (op.Flags&Repeatable == 0 || len(op.Tx) > 0) {
		s.changed = true
	}
}

// The method `fail` sets the error of an op that was refused or got no reply. If a retry with a new Session may
// succeed, it also stores the reason in s.failure. Router.Watch can then retry.
func (s *Session) fail(ctx context.Context, op *Op) {
	a, _ := attempt(ctx, op)
	a.HeldUps = maxStalls
	step := Policy{}.Next(a)
	step.TooMany = false // the empty Policy reports every redirection as "too many", but the caller should see the redirection itself
	if !op.res.answered && s.r.life.Closed() {
		s.r.fail(op, step.Outcome, ErrClosed)
		return
	}
	s.r.stop(ctx, op, step)
	if rule := &rules[op.res.fault]; s.failure != nil || op.Outcome == Done || !rule.follow && !rule.retry {
		return
	}
	if op.res.fault == FaultUnsent && op.res.err == lifetime.ContextEnded(ctx) {
		return // only the context of this command has ended, and a new Session would not mend that
	}
	if op.Name() == "unwatch" {
		return // do not retry the transaction for a failed UNWATCH: it is sent only after the callback has returned
	}
	failure := op.res
	if failure.fault == FaultAsk && !s.plain && (s.armed || op.Name() != "watch") {
		// Some keys of the transaction have already moved to another node. The transaction can only run when all its
		// keys are on the same node, so treat the ASK like TRYAGAIN: wait and retry instead of following it.
		failure.fault, failure.answered = FaultTryAgain, false
	}
	s.failure = &failure
}

// end returns the connection to the pool. It first sends UNWATCH if any keys may still be watched.
// If UNWATCH fails, the connection is discarded.
func (s *Session) end(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.armed && !s.conn.Closing() {
		s.run(ctx, []*Op{{Cmd: redis.NewStatusCmd(ctx, "unwatch"), Slot: AnySlot, Flags: Repeatable}})
	}
	if s.armed {
		s.conn.Retire()
	}
	s.node.Pool.GiveBack(s.conn)
	s.conn = nil
}
