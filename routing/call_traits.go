package routing

import (
	"context"
	"iter"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/plan"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
)

// The router asks package command once what a command is, and its request or op carries the answer. A transaction keeps only the
// union of its commands' traits, so the few rules that need its single commands ask again.

// traitsOf judges a command that has been looked up. The client's own scripts need no judging.
func (r *Router) traitsOf(ctx context.Context, info *command.Info, cmd redis.Cmder) command.Traits {
	args := cmd.Args()
	if info.Flags&command.Opaque == 0 {
		return r.judge.Traits(info, cmd, args)
	}
	if scripts.IsOwnWrite(args) {
		return command.Changes
	}
	traits := r.judge.Traits(info, cmd, args)
	if traits&command.Script != 0 && marks.Of(ctx).Expendable {
		return traits.WithoutSuspicion()
	}
	return traits
}

// describe sets op.info and op.traits, unless they are set. Only the requests that the client builds itself lack them.
func (op *operation) describe() {
	if op.info != nil || op.traits&command.InTransaction != 0 {
		return
	}
	if len(op.Tx) > 0 {
		for call := range op.calls(nil) {
			op.traits |= call.Traits
		}
		return
	}
	call := command.CallOf(op.sentCmd())
	op.info, op.traits = call.Info, call.Traits
	if scripts.IsOwnWrite(call.Args) {
		op.traits = command.Changes
	}
}

// calls yields the command of op, or those of its transaction.
func (op *operation) calls(judge *command.Judge) iter.Seq[command.Call] {
	return func(yield func(command.Call) bool) {
		if len(op.Tx) == 0 {
			op.describe()
			yield(op.call())
		}
		for _, cmd := range op.sentTx() {
			call := judge.Call(cmd)
			call.Traits |= command.InTransaction
			if !yield(call) {
				return
			}
		}
	}
}

// callsOf yields the commands of request i. A batch has none in its first attempt.
func (es *exchanges) callsOf(all *round, i int) iter.Seq[command.Call] {
	return func(yield func(command.Call) bool) {
		if all.ops != nil {
			all.ops[i].calls(es.judge)(yield)
		} else if all.batch == nil {
			yield(all.commands[i].call())
		}
	}
}

// useOf returns the keys of op, and whether op may write to them.
func (r *Router) useOf(op *operation) plan.Use { return command.UseOf(op.calls(&r.judge)) }

// isIdempotent reports whether the caller lets op run twice. That excludes a pop, whose second reply would hide that the data of
// the first is lost.
func (op *operation) isIdempotent(ctx context.Context) bool {
	op.describe()
	return marks.Of(ctx).Idempotent && op.traits&command.Pop == 0
}

// isBlockingPop reports whether op blocks until it can take data. WAIT and MIGRATE block for other reasons.
func (op *operation) isBlockingPop() bool {
	if op.Block == 0 || len(op.Tx) > 0 {
		return false
	}
	op.describe()
	return op.traits&command.Pop != 0
}
