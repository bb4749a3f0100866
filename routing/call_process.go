package routing

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/lifetime"
)

var errNilContext = lifetime.ErrNilContext

// Process sends one command to the node that serves its keys, and waits for the reply. It stores the reply in
// cmd and returns cmd's error.
func (r *Router) Process(ctx context.Context, cmd redis.Cmder) error {
	if r.servers.Rules().Undecided {
		return r.afterFirstMap(ctx, func(ctx context.Context) error { return r.Process(ctx, cmd) }, cmd)
	}
	if r.cache != nil {
		if err, done := r.cache.read(ctx, cmd); done {
			return err
		}
	}
	return r.process(ctx, cmd)
}

// process sends a command that the cache has not answered.
//
// It deliberately does not use defer to return the call struct to its pool. After a panic, for example in the caller's
// io.Writer, the struct could still hold the old request and its reply, so it must not be reused.
func (r *Router) process(ctx context.Context, cmd redis.Cmder) error {
	if ctx == nil {
		cmd.SetErr(errNilContext)
		return errNilContext
	}
	c := r.calls.get()
	err := r.runCommand(ctx, c, cmd)
	r.calls.put(c)
	return err
}

// runCommand runs the only command of a call.
func (r *Router) runCommand(ctx context.Context, c *call, cmd redis.Cmder) error {
	q := &c.one[0]
	if keys, err := r.fill(ctx, cmd, q, c.keys[:0]); q.kind.maySplit() {
		o := obstacle{err, detach(keys, c.keys[:])}
		if o.procedure(cmd) != nil {
			return r.runProcedure(ctx, cmd, o)
		}
		switch s, err := r.splitCommand(ctx, q, o); {
		case err != nil:
			return err
		case s.asOps:
			_ = r.runOps(ctx, Ops(s.requests))
			return s.finish()
		case s.requests != nil:
			r.RunMany(ctx, s.requests)
			return s.finish()
		}
	}
	c.commands = commandRound{all: c.one[:0], decoder: &r.decoder}
	c.commands.add(q)
	return r.runCommands(ctx, c, nil)
}

// runProcedure runs a command for which o.procedure is not nil. Shutdown waits until the whole command has ended.
func (r *Router) runProcedure(ctx context.Context, cmd redis.Cmder, o obstacle) error {
	held, release, err := r.Hold(ctx)
	if err == nil {
		defer release()
		if noMap := r.awaitSlotMap(held); noMap != nil {
			err = refuse(cmd, noMap)
		} else {
			err = o.procedure(cmd)(r, held, cmd)
		}
	}
	if err != nil && !isReply(err) && !errors.As(err, new(*Error)) {
		err = refuse(cmd, err)
	}
	cmd.SetErr(err)
	return err
}

// A splitAt is a command of a pipeline that was split.
type splitAt struct {
	split
	at        int32 // position of the command among the caller's commands
	before    int   // number of unsplit commands that precede it in its round
	atMasters bool  // it reads what the pipeline writes
}

// runCommands runs c.commands and the split commands between them as one round.
func (r *Router) runCommands(ctx context.Context, c *call, splits []splitAt) error {
	cs := &c.commands
	needsCodeAhead := cs.hasCalls && r.markCodeAhead(cs, len(splits) == 0)
	switch {
	case needsCodeAhead || cs.blocks || len(splits) > 0:
		return r.runAsOps(ctx, cs, splits)
	case cs.Len() == 0:
		return cs.err
	default:
		return r.run(ctx, c, cs)
	}
}

// runAsOps creates an Op for each unsplit command and for each part of the others, and runs them in the caller's order.
func (r *Router) runAsOps(ctx context.Context, cs *commandRound, splits []splitAt) error {
	whole := opsOf(cs)
	ops, from := make([]*Op, 0, len(whole)), 0
	for _, s := range splits {
		ops = append(ops, whole[from:s.before]...)
		from = s.before
		for _, part := range Ops(s.requests) {
			if s.atMasters {
				part.Flags &^= FromReplica
			}
			ops = append(ops, part)
		}
	}
	_ = r.runOps(ctx, append(ops, whole[from:]...))
	for _, op := range whole {
		cs.note(op.at, op.Err)
	}
	for _, s := range splits {
		cs.note(s.at, s.finish())
	}
	return cs.err
}
