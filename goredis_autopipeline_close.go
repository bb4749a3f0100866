package slotmesh

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
)

// blockedGrace is how long closing waits for an auto-pipeliner that has only blocking commands left.
const blockedGrace = time.Second

// autoPipeliners hands out the auto-pipeliners of a client, and ends them. They have a facade of their own, so that its
// hook sees only their commands, and its Close does not end the client's subscriptions.
type autoPipeliners struct {
	hooks      *hooks
	defaults   *redis.AutoPipelineOptions
	dialPubSub func() (net.Conn, error)

	begun, ended atomic.Int64 // batches, and single commands that do not block
	blocked      atomic.Int64 // running commands that block
	refused      atomic.Bool  // while closing, a queued command has ended with ErrClosed
	timedOut     atomic.Bool  // go-redis has stopped waiting for a flush, after 30 s

	mu      sync.Mutex
	facade  *redis.Client  // nil before the first auto-pipeliner
	open    sync.Map       // the set of known auto-pipeliners that are not closed
	drains  sync.WaitGroup // counts that set
	closing atomic.Bool    // written under mu

	// beginClosing sets the steps of closing.
	closeSync, closeAsync, drain, closeFacade step
}

// A step begins some work in the background, once. The channel is closed when the work has ended.
type step func() <-chan struct{}

func newStep(work func()) step {
	return sync.OnceValue(func() <-chan struct{} {
		done := make(chan struct{})
		go func() { defer close(done); work() }()
		return done
	})
}

// get returns the auto-pipeliner that `from` takes from the facade.
func (p *autoPipeliners) get(
	from func(*redis.Client, *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error), o *redis.AutoPipelineOptions,
) (*redis.AutoPipeliner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing.Load() {
		return nil, ErrClosed
	}
	if p.facade == nil {
		offline, hook := decode.OfflineOptions(p.dialPubSub), &autoPipelineHook{p: p}
		offline.AutoPipelineOptions = p.defaults // for those that another auto-pipeliner hands out
		p.facade = redis.NewClient(offline)
		p.facade.AddHook(hook)
		hook.added = true
	}
	return p.watch(from(p.facade, o))
}

// watch counts an auto-pipeliner until it is closed and flushed, whoever closes it. The Close of the facade waits for
// that too, but in a sync.Once, which stops the clock of package synctest.
func (p *autoPipeliners) watch(auto *redis.AutoPipeliner, err error) (*redis.AutoPipeliner, error) {
	if err != nil {
		return nil, err
	}
	if _, known := p.open.LoadOrStore(auto, nil); !known {
		p.drains.Go(func() {
			defer p.open.Delete(auto)
			if auto.WaitClosed() != nil {
				p.timedOut.Store(true)
			}
		})
	}
	return auto, nil
}

// send runs f, which sends cmds, and keeps count. Calls such as DBSize bypass the queue and are not refused by a closed
// auto-pipeliner, so they count only until closing begins.
func (p *autoPipeliners) send(queued bool, f func() error, cmds ...redis.Cmder) error {
	if (!queued || len(cmds) == 1) && slices.ContainsFunc(cmds, blocks) { // a queue sends such a command alone
		p.blocked.Add(1)
		defer p.blocked.Add(-1)
	} else if queued || !p.closing.Load() {
		p.begun.Add(1)
		defer p.ended.Add(1)
	}
	err := f()
	if queued && p.closing.Load() && errors.Is(err, ErrClosed) {
		p.refused.Store(true)
	}
	return err
}

func blocks(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	if !known || !info.HasBlockTimeout() {
		return false
	}
	_, blocks := info.BlockTimeout(cmd.Args())
	return blocks
}

// cutShort reports, after close, whether closing has ended pending commands.
func (p *autoPipeliners) cutShort() bool {
	return p.refused.Load() || p.timedOut.Load() && p.begun.Load() != p.ended.Load()
}

// beginClosing refuses further auto-pipeliners. It returns false if there never was one.
func (p *autoPipeliners) beginClosing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closing.Swap(true) && p.facade != nil {
		// Ask the facade, because an auto-pipeliner hands out others too. It returns the open one, or else a new one.
		p.closeSync = closing(p.watch(p.facade.AutoPipeline()))
		p.closeAsync = closing(p.watch(p.facade.AsyncAutoPipeline()))
		p.drain = newStep(p.drains.Wait)
		p.closeFacade = newStep(func() { <-p.drain(); _ = p.facade.Close() })
	}
	return p.facade != nil
}

// closing returns the step in which an auto-pipeliner refuses new commands, and sends those that it has.
func closing(auto *redis.AutoPipeliner, err error) step {
	return newStep(func() {
		if err == nil { // the default options may be invalid
			_ = auto.Close() // waits only for its first caller
			_ = auto.WaitClosed()
		}
	})
}

// await waits for a step, or until only commands that block are left.
func (p *autoPipeliners) await(ctx context.Context, s step) (done bool, _ error) {
	for {
		ended := p.ended.Load()
		select {
		case <-s():
			return true, nil
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(blockedGrace):
			if p.blocked.Load() > 0 && p.begun.Load() == ended {
				return false, nil
			}
		}
	}
}

// flush is the first part of Shutdown. The asynchronous auto-pipeliner comes first, because nobody may be waiting for its
// commands, and ctx may end early.
func (p *autoPipeliners) flush(ctx context.Context) error {
	if !p.beginClosing() {
		return nil
	}
	select {
	case <-p.closeAsync():
	case <-ctx.Done():
		return ctx.Err()
	}
	p.closeSync()
	_, err := p.await(ctx, p.drain)
	return err
}

// close is the first part of Close. It has the order of go-redis, in which a hook of the synchronous auto-pipeliner may
// still use the other. The facade then ends its subscriptions, and the auto-pipeliners that are not known.
//
// The result waits for the commands that block.
func (p *autoPipeliners) close() (await func()) {
	if !p.beginClosing() {
		return func() {}
	}
	ctx := context.Background()
	_, _ = p.await(ctx, p.closeSync)
	p.closeAsync()
	if drained, _ := p.await(ctx, p.drain); drained {
		_, _ = p.await(ctx, p.closeFacade)
	}
	return func() { <-p.closeFacade() }
}
