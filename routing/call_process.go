package routing

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
)

var errNilContext = errors.New("nil context")

// Process sends one command to the node that serves its keys, and waits for the reply. It stores the reply in
// cmd and returns cmd's error.
func (r *Router) Process(ctx context.Context, cmd redis.Cmder) error {
	if r.cluster.undecided() {
		return r.afterFirstMap(ctx, func(ctx context.Context) error { return r.Process(ctx, cmd) }, cmd)
	}
	if r.cache != nil {
		if err, done := r.cache.read(ctx, cmd); done {
			return err
		}
	}
	return r.process(ctx, cmd)
}

// process sends a command that the cache has not answered. It treats the command as a pipeline with one command.
//
// It deliberately does not use defer to return the call struct to its pool. After a panic, for example in the caller's
// io.Writer, the struct could still hold the old request and its reply, so it must not be reused.
func (r *Router) process(ctx context.Context, cmd redis.Cmder) error {
	if ctx == nil {
		cmd.SetErr(errNilContext)
		return errNilContext
	}
	c := r.calls.get()
	c.commands = commandRound{all: c.one[:0], decoder: &r.decoder}
	s, err := r.prepare(ctx, cmd, &c.commands, 0, c.keys[:0])
	switch {
	case err != nil:
	case s.run != nil:
		err = r.runSteps(ctx, cmd, s)
	case s.asOps:
		_ = r.Run(ctx, Ops(s.requests))
		err = s.finish()
	case s.requests != nil:
		r.RunMany(ctx, s.requests)
		err = s.finish()
	case c.commands.hasCalls && isRaw(cmd) && r.markCodeAhead(&c.commands, true), c.commands.blocks:
		err = r.runSplits(ctx, &c.commands, nil)
	default:
		err = r.run(ctx, c, &c.commands)
	}
	r.calls.put(c)
	return err
}

// ProcessPipeline sends commands to the nodes that serve their keys, all at the same time, and waits for the replies.
// Each command gets its own error, and ProcessPipeline returns the first one, but redis.Nil only if there is no other.
// A pipeline that starts with MULTI and ends with EXEC runs as a transaction, as in go-redis's TxPipeline.
//
// The commands for one key run in the given order: a command fails if its retry could break that order. Only a command
// that gets MOVED, ASK or TRYAGAIN is always sent again, so later commands may overtake it.
//
// If the pipeline contains an unknown command, ProcessPipeline first asks a node about it.
func (r *Router) ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error {
	if ctx == nil {
		return setErrs(cmds, errNilContext)
	}
	if r.cluster.undecided() {
		return r.afterFirstMap(ctx, func(ctx context.Context) error { return r.ProcessPipeline(ctx, cmds) }, cmds...)
	}
	if isTransaction(cmds) {
		return r.runTransaction(ctx, cmds)
	}
	if len(cmds) == 1 {
		if r.cache != nil && cache.IsBatch(ctx) {
			return r.Process(ctx, cmds[0])
		} else if r.cache != nil {
			ctx = redis.WithoutCache(ctx)
		}
		return r.process(ctx, cmds[0]) // cheaper than processPipeline for a command that is split by slot, because process creates no Op per part
	}
	c := r.calls.get()
	err := r.processPipeline(ctx, c, cmds)
	r.calls.put(c)
	return err
}

// processPipeline sends the commands of a pipeline that is not a transaction.
func (r *Router) processPipeline(ctx context.Context, c *call, cmds []redis.Cmder) error {
	c.commands = commandRound{all: slices.Grow(c.spare, len(cmds)), decoder: &r.decoder}
	var splits, steps []splitAt
	for i, cmd := range cmds {
		c.commands.copies = c.commands.copies || hasWriter(cmd)
		switch s, err := r.prepare(ctx, cmd, &c.commands, i, c.keys[:0]); {
		case err != nil && guardsLaterCommands(cmd):
			return setErrs(cmds, err)
		case s.inParts:
			return r.runInParts(ctx, cmds) // it is safe to start over, because no command of the pipeline was sent yet
		case s.run != nil:
			steps = append(steps, splitAt{split: s, at: i})
		case s.requests != nil:
			splits = append(splits, splitAt{s, i, len(c.commands.all)})
		}
	}
	if len(steps)+len(splits) > 0 && r.readsFromReplicas(ctx) &&
		slices.ContainsFunc(c.commands.all, func(q request) bool { return q.slot != AnySlot && q.flags&FromReplica == 0 }) {
		ctx = WithReadFrom(ctx, ReadMaster) // a scan must find what the pipeline has written
	}
	if len(steps) > 0 {
		var release func()
		ctx, release = r.holdSteps(ctx)
		defer release()
		if !r.cluster.hasSlots() && steps[0].at+len(steps) < len(cmds) {
			return r.runInOrder(ctx, cmds, steps)
		}
	}
	var err error
	switch {
	case c.commands.hasCalls && r.markCodeAhead(&c.commands, len(splits) == 0), len(splits) > 0, c.commands.blocks:
		err = r.runSplits(ctx, &c.commands, splits)
	case len(c.commands.all) == 0:
		err = c.commands.err
	default:
		err = r.run(ctx, c, &c.commands)
	}
	if len(steps) == 0 {
		return err
	}
	for _, s := range steps { // commands such as SCAN run last, so that they find the keys that the pipeline has written
		c.commands.note(int32(s.at), r.runSteps(ctx, cmds[s.at], s.split))
	}
	return cmp.Or(c.commands.err, err)
}

// runInOrder cuts a pipeline behind each step, so that a SCAN does not see what later commands do.
func (r *Router) runInOrder(ctx context.Context, cmds []redis.Cmder, steps []splitAt) (first error) {
	from := 0
	for _, s := range steps {
		part := cmds[from : s.at+1]
		from = s.at + 1
		if first = firstFailure(first, r.ProcessPipeline(ctx, part)); first != nil && slices.ContainsFunc(part, endsPipeline) {
			refuseRest(cmds[from:])
			return first
		}
	}
	return firstFailure(first, r.ProcessPipeline(ctx, cmds[from:]))
}

// holdSteps makes Shutdown wait until a pipeline has run all its steps. The steps are commands such as SCAN, which run
// after the rest of the pipeline.
//
// If the router is already closing, holdSteps returns ctx unchanged, so that each step fails with ErrClosed.
func (r *Router) holdSteps(ctx context.Context) (held context.Context, release func()) {
	held, release, err := r.Hold(ctx)
	if err != nil {
		return ctx, func() {}
	}
	return held, release
}

// runSteps runs a command that needs several requests one after the other, such as SCAN. Shutdown waits until the whole
// command has ended.
func (r *Router) runSteps(ctx context.Context, cmd redis.Cmder, s split) error {
	held, release, err := r.Hold(ctx)
	if err == nil {
		err = s.run(held, cmd)
		release()
	}
	if err != nil && !isReply(err) && !errors.As(err, new(*Error)) {
		err = refuse(cmd, err)
	}
	cmd.SetErr(err)
	return err
}

// splitAt describes a command of a pipeline that was split into several commands, and its position in the pipeline.
type splitAt struct {
	split
	at     int // position of the command among the caller's commands
	before int // number of unsplit commands that precede this command
}

// runSplits runs a pipeline in which some commands were split into several requests, need code ahead, or block. It creates
// an Op for each unsplit command and for each part, and runs them in pipeline order.
func (r *Router) runSplits(ctx context.Context, cs *commandRound, splits []splitAt) error {
	whole := opsOf(cs)
	ops, from := make([]*Op, 0, len(whole)), 0
	for _, s := range splits {
		ops = append(ops, whole[from:s.before]...)
		ops = append(ops, Ops(s.requests)...)
		from = s.before
	}
	ops = append(ops, whole[from:]...)
	_ = r.Run(ctx, ops)
	for _, op := range whole {
		cs.note(op.at, op.Err)
	}
	for _, s := range splits {
		cs.note(int32(s.at), s.finish())
	}
	return cs.err
}
