package slotmesh

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// popKeeper is the hook that lets the pops of a node client wait for their replies beyond their deadlines, as those of the Client do.
type popKeeper struct{}

func (popKeeper) DialHook(next redis.DialHook) redis.DialHook { return next }

func (popKeeper) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return next(keepingPops(ctx, cmd), cmd) }
}

func (popKeeper) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return next(keepingPops(ctx, cmds...), cmds) }
}

// keepingPops hides the deadline of ctx if the reply to a command may hold removed data. A node client keeps no record of its
// scripts, so each one that may write counts. So does each pipeline that reads, and also removes data.
func keepingPops(ctx context.Context, cmds ...redis.Cmder) context.Context {
	hasRead := false
	mayPop := func(cmd redis.Cmder) bool {
		info, known := command.LookupArgs(cmd.Args())
		if !known {
			return false
		}
		reads := info.Flags&command.ReadOnly != 0
		hasRead = hasRead || reads
		return info.TakesData(cmd.Args()) || (info.IsScript && !reads) || (info.Removes && hasRead)
	}
	if slices.ContainsFunc(cmds, mayPop) {
		return hiddenDeadline{ctx}
	}
	return ctx
}

// A hiddenDeadline still ends the wait for a connection, but go-redis sets no deadline on the socket for it.
type hiddenDeadline struct{ context.Context }

func (hiddenDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// endsAtDeadlines reports whether the options amount to go-redis's ContextTimeoutEnabled.
func (o *Options) endsAtDeadlines() bool { return o.WriteGrace <= 0 || o.profile.strictDeadlines }
