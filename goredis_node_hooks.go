package slotmesh

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/shared/private"
	"github.com/slotmesh/slotmesh/routing"
)

// A popHook lets the pops of a node client wait for their replies beyond their deadlines and beyond Close, as those of the Client do.
type popHook struct {
	keeper          *popKeeper
	judge           *command.Judge
	endsAtDeadlines bool

	// hasWatched is set by the first WATCH. A hook cannot tell which connection a transaction gets, so each may then be watching.
	hasWatched atomic.Bool
}

func (*popHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *popHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		call := h.judge.Call(cmd)
		if call.Name == "watch" {
			h.hasWatched.Store(true)
		}
		send := func() error {
			return h.run(ctx, call.Traits, func(ctx context.Context) error { return next(ctx, cmd) }, cmd)
		}
		// A command of Do blocks only for ReadTimeout, and its arguments are the caller's slice.
		if _, ofDo := cmd.(*redis.Cmd); !ofDo && call.Traits&command.Pop != 0 && call.HasBlockTimeout() {
			return sendAsLongPolls(ctx, call.Info, call.Args, send)
		}
		return send()
	}
}

// ProcessPipelineHook needs no long polls, because go-redis lets a pipeline block only for ReadTimeout.
func (h *popHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.run(ctx, h.traitsOf(cmds), func(ctx context.Context) error { return next(ctx, cmds) }, cmds...)
	}
}

// traitsOf returns the traits of a pipeline or a transaction.
func (h *popHook) traitsOf(cmds []redis.Cmder) (all command.Traits) {
	var added command.Traits
	if h.hasWatched.Load() {
		added = command.Watching
	}
	calls := make([]command.Call, len(cmds))
	for i, cmd := range cmds {
		calls[i] = h.judge.Call(cmd)
		switch calls[i].Name {
		case "multi":
			added |= command.InTransaction
		case "exec", "discard":
			added &^= command.InTransaction
		}
		calls[i].Traits |= added
		all |= calls[i].Traits
	}
	if all.MayHaveCompoundPop() {
		for range command.CompoundPops(slices.All(calls)) {
			return all | command.Pop
		}
	}
	return all
}

func (h *popHook) run(ctx context.Context, traits command.Traits, send func(context.Context) error, cmds ...redis.Cmder) error {
	if traits.DelaysClose() {
		if !h.keeper.enter() {
			for _, cmd := range cmds {
				cmd.SetErr(redis.ErrClosed)
			}
			return redis.ErrClosed
		}
		defer h.keeper.running.Done()
	}
	deadline, hasDeadline := ctx.Deadline()
	switch m := marks.Of(ctx); {
	case !hasDeadline:
	case m.HasWriteGrace && traits&command.Changes != 0:
		ctx = socketDeadline{ctx, deadline.Add(m.WriteGrace)}
	case traits.OutlastsContext() && !h.endsAtDeadlines:
		ctx = socketDeadline{Context: ctx}
	}
	return send(ctx)
}

// sendAsLongPolls repeats a pop with a short timeout in args, until its own timeout is over. Close can wait for one long poll,
// whereas closing the connection could lose an element.
func sendAsLongPolls(ctx context.Context, info *command.Info, args []any, send func() error) error {
	timeout, blocks := info.BlockTimeout(args)
	if !blocks || (timeout > 0 && timeout <= command.LongPoll) {
		return send()
	}
	given := slices.Clone(args) // a later hook may change them, as by adding a prefix
	defer copy(args, given)
	for began := time.Now(); ; {
		wait, sent := command.LongPoll, time.Now()
		if timeout > 0 {
			wait = min(wait, timeout-sent.Sub(began))
		}
		if wait <= 0 {
			return redis.Nil
		}
		copy(args, info.WithBlockTimeout(given, wait))
		if err := send(); !errors.Is(err, redis.Nil) || !command.HasTimedOut(sent.Add(wait)) {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// A popKeeper counts the running pops of all node clients. The zero value is ready.
type popKeeper struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup // grows only under mu
}

func (k *popKeeper) enter() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.closed {
		k.running.Add(1)
	}
	return !k.closed
}

// close refuses further pops, and waits up to `patience` for those that run.
func (k *popKeeper) close(patience time.Duration) {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	ctx, done := context.WithTimeout(context.Background(), patience)
	go func() {
		k.running.Wait()
		done()
	}()
	<-ctx.Done()
}

// A socketDeadline ends the wait for a connection as its Context does, but go-redis sets the deadline `at` on the socket, or none.
type socketDeadline struct {
	context.Context
	at time.Time
}

func (c socketDeadline) Deadline() (time.Time, bool) { return c.at, !c.at.IsZero() }

// An invalidator is a hook for single-node clients, such as the result of MasterForKey. When such a client writes a
// key, the hook removes the key from the cache.
type invalidator struct{ router *routing.Router }

func (i invalidator) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer private.Of(i.router).Invalidate(i.router, cmd)
		return next(ctx, cmd)
	}
}

func (i invalidator) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		defer private.Of(i.router).Invalidate(i.router, cmds...)
		return next(ctx, cmds)
	}
}

func (invalidator) DialHook(next redis.DialHook) redis.DialHook { return next }
