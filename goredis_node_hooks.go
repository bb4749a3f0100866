package slotmesh

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// popKeeper is the hook that lets the pops of node clients wait for their replies beyond their deadlines and beyond Close, as those of
// the Client do. The zero value is ready.
type popKeeper struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup // the pops that do not block; grows only under mu
}

func (*popKeeper) DialHook(next redis.DialHook) redis.DialHook { return next }

func (k *popKeeper) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return k.run(ctx, func(ctx context.Context) error { return next(ctx, cmd) }, cmd)
	}
}

func (k *popKeeper) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return k.run(ctx, func(ctx context.Context) error { return next(ctx, cmds) }, cmds...)
	}
}

func (k *popKeeper) run(ctx context.Context, send func(context.Context) error, cmds ...redis.Cmder) error {
	pops, blocks := mayPop(cmds)
	if !pops {
		return send(ctx)
	}
	if !blocks {
		if !k.enter() {
			for _, cmd := range cmds {
				cmd.SetErr(redis.ErrClosed)
			}
			return redis.ErrClosed
		}
		defer k.running.Done()
	}
	return send(hiddenDeadline{ctx})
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
func mayPop(cmds []redis.Cmder) (pops, blocks bool) {
	hasRead := false
	for _, cmd := range cmds {
		info, known := command.LookupArgs(cmd.Args())
		if !known {
			continue
		}
		reads := info.Flags&command.ReadOnly != 0
		_, waits := info.BlockTimeout(cmd.Args())
		hasRead, blocks = hasRead || reads, blocks || waits
		pops = pops || info.TakesData(cmd.Args()) || (info.IsScript && !reads) || (info.Removes && hasRead)
	}
	return pops, blocks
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
