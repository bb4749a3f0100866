package slotmesh

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// longPollTimeout is the longest time for which a node client lets the server block a pop.
const longPollTimeout = time.Second

// A popHook lets the pops of a node client wait for their replies beyond their deadlines and beyond Close, as those of the Client do.
type popHook struct {
	keeper          *popKeeper
	endsAtDeadlines bool
}

func (popHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h popHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		send := func() error { return h.run(ctx, func(ctx context.Context) error { return next(ctx, cmd) }, cmd) }
		if _, ofDo := cmd.(*redis.Cmd); ofDo { // it blocks only for ReadTimeout, and its arguments are the caller's slice
			return send()
		}
		args := cmd.Args()
		if info, known := command.LookupArgs(args); known && info.HasBlockTimeout() && info.TakesData(args) {
			return sendAsLongPolls(ctx, info, args, send)
		}
		return send()
	}
}

// ProcessPipelineHook needs no long polls, because go-redis lets a pipeline block only for ReadTimeout.
func (h popHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.run(ctx, func(ctx context.Context) error { return next(ctx, cmds) }, cmds...)
	}
}

func (h popHook) run(ctx context.Context, send func(context.Context) error, cmds ...redis.Cmder) error {
	if !mayPop(cmds) {
		return send(ctx)
	}
	if !h.keeper.enter() {
		for _, cmd := range cmds {
			cmd.SetErr(redis.ErrClosed)
		}
		return redis.ErrClosed
	}
	defer h.keeper.running.Done()
	if !h.endsAtDeadlines {
		ctx = hiddenDeadline{ctx}
	}
	return send(ctx)
}

// sendAsLongPolls repeats a pop with a short timeout in args, until its own timeout is over. Close can wait for one long poll,
// whereas closing the connection could lose an element.
func sendAsLongPolls(ctx context.Context, info *command.Info, args []any, send func() error) error {
	timeout, blocks := info.BlockTimeout(args)
	if !blocks || (timeout > 0 && timeout <= longPollTimeout) {
		return send()
	}
	given := slices.Clone(args) // a later hook may change them, as by adding a prefix
	defer copy(args, given)
	for began := time.Now(); ; {
		wait, sent := longPollTimeout, time.Now()
		if timeout > 0 {
			wait = min(wait, timeout-sent.Sub(began))
		}
		if wait <= 0 {
			return redis.Nil
		}
		copy(args, info.WithBlockTimeout(given, wait))
		// A reply that comes much too early is that of CLIENT UNBLOCK.
		if err := send(); !errors.Is(err, redis.Nil) || time.Since(sent) < wait/2 {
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

// mayPop reports whether the reply to a command may hold removed data. A node client keeps no record of its
// scripts, so each one that may write counts. So does each pipeline that reads, and also removes data.
func mayPop(cmds []redis.Cmder) bool {
	pops, hasRead := false, false
	for _, cmd := range cmds {
		info, known := command.LookupArgs(cmd.Args())
		if !known {
			continue
		}
		reads := info.Flags&command.ReadOnly != 0
		hasRead = hasRead || reads
		pops = pops || info.TakesData(cmd.Args()) || (info.IsScript && !reads) || (info.Removes && hasRead)
	}
	return pops
}

// A hiddenDeadline still ends the wait for a connection, but go-redis sets no deadline on the socket for it.
type hiddenDeadline struct{ context.Context }

func (hiddenDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// An invalidator is a hook for single-node clients, such as the result of MasterForKey. When such a client writes a
// key, the hook removes the key from the cache.
type invalidator struct{ router *routing.Router }

func (i invalidator) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer i.router.Invalidate(cmd)
		return next(ctx, cmd)
	}
}

func (i invalidator) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		defer i.router.Invalidate(cmds...)
		return next(ctx, cmds)
	}
}

func (invalidator) DialHook(next redis.DialHook) redis.DialHook { return next }
