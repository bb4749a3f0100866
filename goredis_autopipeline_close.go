package slotmesh

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// blockedGrace is how long Close waits for auto-pipeliners that have only blocking commands left.
const blockedGrace = time.Second

// autoPipeliners ends the auto-pipeliners of a client. They belong to a facade of their own: closing it is the only way
// to flush all of them and to refuse new ones, and it must come before the end of the client's subscriptions.
type autoPipeliners struct {
	newFacade func(outer ...redis.Hook) *redis.Client
	begun     atomic.Int64 // batches, and single commands that do not block
	ended     atomic.Int64

	mu      sync.Mutex
	facade  *redis.Client // nil before the first auto-pipeliner
	closing bool
	flushed context.Context // ends with the flush; its cause is ErrClosed if that was abandoned
	finish  context.CancelCauseFunc
}

// get calls one of go-redis's methods that return an auto-pipeliner.
func (p *autoPipeliners) get(
	method func(*redis.Client, *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error), o *redis.AutoPipelineOptions,
) (*redis.AutoPipeliner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return nil, ErrClosed
	}
	if p.facade == nil {
		p.facade = p.newFacade(p)
	}
	return method(p.facade, o)
}

// flush makes the auto-pipeliners refuse new commands, and waits for the pending ones. It returns ErrClosed if they were
// abandoned, and ctx.Err() if ctx ends.
func (p *autoPipeliners) flush(ctx context.Context) error {
	p.mu.Lock()
	if !p.closing && p.facade != nil {
		p.flushed, p.finish = context.WithCancelCause(context.Background())
		go func() {
			if err := p.facade.Close(); err != nil && p.begun.Load() != p.ended.Load() {
				p.finish(ErrClosed) // go-redis gives up after 30 s
			}
			p.finish(nil)
		}()
	}
	p.closing = true
	p.mu.Unlock()
	if p.flushed == nil {
		return nil
	}
	select {
	case <-p.flushed.Done():
	case <-ctx.Done():
		if p.flushed.Err() == nil {
			return ctx.Err()
		}
	}
	if context.Cause(p.flushed) == ErrClosed {
		return ErrClosed
	}
	return nil
}

// abandon ends all waits for a flush that has begun.
func (p *autoPipeliners) abandon() {
	if p.finish != nil {
		p.finish(ErrClosed)
	}
}

// close flushes for as long as commands are running that do not block.
func (p *autoPipeliners) close() {
	for {
		ended := p.ended.Load()
		ctx, cancel := context.WithTimeout(context.Background(), blockedGrace)
		err := p.flush(ctx)
		cancel()
		if err != context.DeadlineExceeded || p.begun.Load() == ended {
			p.abandon()
			return
		}
	}
}

func (p *autoPipeliners) DialHook(next redis.DialHook) redis.DialHook { return next }

func (p *autoPipeliners) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if !blocks(cmd.Args()) {
			p.begun.Add(1)
			defer p.ended.Add(1)
		}
		return next(ctx, cmd)
	}
}

func (p *autoPipeliners) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		p.begun.Add(1)
		defer p.ended.Add(1)
		return next(ctx, cmds)
	}
}

func blocks(args []any) bool {
	info, known := command.LookupArgs(args)
	if !known || !info.HasBlockTimeout() {
		return false
	}
	_, blocks := info.BlockTimeout(args)
	return blocks
}
