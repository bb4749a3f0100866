package slotmesh

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// blockedGrace is how long Close waits for an auto-pipeliner that has only blocking commands left.
const blockedGrace = time.Second

// queueGrace is how long the synchronous auto-pipeliner must be without a batch to count as empty. One moment says nothing,
// because go-redis takes a batch from the queue before any hook sees it.
const queueGrace = 100 * time.Millisecond

// autoPipeliners ends the auto-pipeliners of a client. Both kinds refuse new commands at once, and send those that they have.
type autoPipeliners struct {
	begun, ended atomic.Int64 // batches, and single commands that do not block
	blocked      atomic.Int64 // running commands that block

	mu       sync.Mutex
	facade   *redis.Client // nil before the first auto-pipeliner
	closing  bool
	flushed  context.Context // ends with the flush; its cause is ErrClosed if that was abandoned
	finish   context.CancelCauseFunc
	stopped  sync.WaitGroup
	async    *redis.AutoPipeliner // the last that was handed out
	replaced sync.WaitGroup       // counts the earlier ones, while their users are closing them
}

// get returns an auto-pipeliner of the facade.
func (p *autoPipeliners) get(facade *redis.Client, async bool, o *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return nil, ErrClosed
	}
	if p.facade = facade; !async {
		return facade.AutoPipelineWithOptions(o)
	}
	auto, err := facade.AsyncAutoPipelineWithOptions(o)
	if err == nil {
		p.noteAsync(auto)
	}
	return auto, err
}

func (p *autoPipeliners) noteAsync(auto *redis.AutoPipeliner) {
	if old := p.async; old != nil && old != auto {
		p.replaced.Go(func() { _ = old.WaitClosed() })
	}
	p.async = auto
}

// count counts the sending of cmds. Call the result when they have ended.
func (p *autoPipeliners) count(cmds ...redis.Cmder) (end func()) {
	if slices.ContainsFunc(cmds[:min(1, len(cmds))], blocks) { // go-redis sends such a command alone
		p.blocked.Add(1)
		return func() { p.blocked.Add(-1) }
	}
	p.begun.Add(1)
	return func() { p.ended.Add(1) }
}

func blocks(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	if !known || !info.HasBlockTimeout() {
		return false
	}
	_, blocks := info.BlockTimeout(cmd.Args())
	return blocks
}

// beginClosing closes the auto-pipeliners in the background, once.
func (p *autoPipeliners) beginClosing() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return
	}
	if p.closing = true; p.facade == nil {
		return
	}
	// Ask the facade, because an auto-pipeliner hands out others too. It returns the open one, or else a new one.
	blocking, err := p.facade.AutoPipeline()
	async, asyncErr := p.facade.AsyncAutoPipeline()
	if err != nil || asyncErr != nil {
		return
	}
	p.noteAsync(async)
	p.flushed, p.finish = context.WithCancelCause(context.Background())
	sent := make(chan struct{})
	p.stopped.Go(func() {
		defer close(sent)
		_ = blocking.Close()
		_ = blocking.WaitClosed()
	})
	p.stopped.Go(func() {
		_ = async.Close() // waits only for its first caller
		err := async.WaitClosed()
		if p.replaced.Wait(); err == nil {
			p.awaitQueue(blocking, sent)
		}
		if err != nil && p.begun.Load() != p.ended.Load() {
			p.finish(ErrClosed) // go-redis gives up after 30 s
		}
		p.finish(nil)
	})
}

// awaitQueue waits while the synchronous auto-pipeliner has batches. Its Close also waits for the commands that bypass the
// queue, such as BLPOP, but these are ordinary calls of the client.
func (p *autoPipeliners) awaitQueue(auto *redis.AutoPipeliner, closed <-chan struct{}) {
	for {
		ended := p.ended.Load()
		select {
		case <-closed:
			return
		case <-time.After(queueGrace):
		}
		if auto.Len() == 0 && p.begun.Load() == ended {
			return
		}
	}
}

// flush waits for the pending commands. It returns ErrClosed if they were abandoned, and ctx.Err() if ctx ends.
func (p *autoPipeliners) flush(ctx context.Context) error {
	if p.beginClosing(); p.flushed == nil {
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

// flushWhileBusy flushes until only commands that block are left.
func (p *autoPipeliners) flushWhileBusy() {
	defer p.abandon()
	for {
		ended := p.ended.Load()
		ctx, cancel := context.WithTimeout(context.Background(), blockedGrace)
		err := p.flush(ctx)
		cancel()
		if err != context.DeadlineExceeded || p.blocked.Load() > 0 && p.begun.Load() == ended {
			return
		}
	}
}
