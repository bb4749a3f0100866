package slotmesh

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/routing"
)

// blockedGrace is how long Close waits for auto-pipeliners that have only blocking commands left.
const blockedGrace = time.Second

// autoPipeliners hands out the auto-pipeliners of a client, and ends them. They have a facade of their own: its hook
// sees only their commands, and its Close waits for them as in go-redis, without ending the client's subscriptions.
type autoPipeliners struct {
	hooks      *hooks
	router     *routing.Router
	dialPubSub func() (net.Conn, error)

	begun, ended atomic.Int64 // batches, and single commands that do not block
	blocked      atomic.Int64 // running commands that block
	flushed      atomic.Bool
	abandoned    atomic.Bool // go-redis has given up a flush, after 30 s

	mu      sync.Mutex
	facade  *redis.Client   // nil before the first auto-pipeliner
	held    context.Context // admits a call during Shutdown
	open    sync.Map        // the set of known auto-pipeliners that are not closed
	drains  sync.WaitGroup  // counts that set
	closing bool
	finish  func() // lets the facade close after the flush
	closed  chan struct{}
}

// get returns the auto-pipeliner that `from` takes from the facade.
func (p *autoPipeliners) get(
	from func(*redis.Client, *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error), o *redis.AutoPipelineOptions,
) (*redis.AutoPipeliner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return nil, ErrClosed
	}
	if p.facade == nil {
		held, release, err := p.router.Hold(context.Background())
		if err != nil {
			return nil, err
		}
		release()
		p.held, p.facade = held, redis.NewClient(decode.OfflineOptions(p.dialPubSub))
		hook := &autoPipelineHook{p: p}
		p.facade.AddHook(hook)
		hook.added = true
	}
	return p.watch(from(p.facade, o))
}

// watch counts an auto-pipeliner until it is closed and flushed, whoever closes it.
func (p *autoPipeliners) watch(auto *redis.AutoPipeliner, err error) (*redis.AutoPipeliner, error) {
	if err != nil {
		return nil, err
	}
	if _, known := p.open.LoadOrStore(auto, nil); !known {
		p.drains.Go(func() {
			defer p.open.Delete(auto)
			if auto.WaitClosed() != nil && p.begun.Load() != p.ended.Load() && p.isClosing() {
				p.abandoned.Store(true)
			}
		})
	}
	return auto, nil
}

func (p *autoPipeliners) isClosing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closing
}

// begin returns the context for sending cmds. Call `end` when they have ended.
func (p *autoPipeliners) begin(ctx context.Context, cmds ...redis.Cmder) (_ context.Context, end func()) {
	if ctx != nil && !p.flushed.Load() {
		ctx = admitted{ctx, p.held}
	}
	if len(cmds) == 1 && blocks(cmds[0]) { // go-redis sends such a command alone
		p.blocked.Add(1)
		return ctx, func() { p.blocked.Add(-1) }
	}
	p.begun.Add(1)
	return ctx, func() { p.ended.Add(1) }
}

func blocks(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	if !known || !info.HasBlockTimeout() {
		return false
	}
	_, blocks := info.BlockTimeout(cmd.Args())
	return blocks
}

// admitted is a context that also has the values of a held one.
type admitted struct {
	context.Context
	held context.Context
}

func (a admitted) Value(key any) any {
	if value := a.Context.Value(key); value != nil {
		return value
	}
	return a.held.Value(key)
}

// beginFlush makes the auto-pipeliners refuse new commands, and send those that they have. For Shutdown, that is one
// running call. The result is false if there never was an auto-pipeliner.
func (p *autoPipeliners) beginFlush() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing || p.facade == nil {
		p.closing = true
		return p.facade != nil
	}
	_, release, _ := p.router.Hold(p.held)
	// The facade would close one kind after the other, so a blocked command of one would delay the queue of the other.
	for _, current := range []func() (*redis.AutoPipeliner, error){p.facade.AutoPipeline, p.facade.AsyncAutoPipeline} {
		if auto, err := p.watch(current()); err == nil {
			p.drains.Go(func() { _ = auto.Close() })
		}
	}
	finishing, finish := context.WithCancel(context.Background())
	p.closing, p.finish, p.closed = true, finish, make(chan struct{})
	go func() {
		defer close(p.closed)
		p.drains.Wait() // the facade would wait in a sync.Once, which stops the clock of package synctest
		p.flushed.Store(true)
		release()
		<-finishing.Done()
		_ = p.facade.Close() // also waits for those that another auto-pipeliner has handed out
	}()
	return true
}

// close closes the auto-pipeliners, but stops waiting if only blocking commands are left. The result waits for the rest.
func (p *autoPipeliners) close() (await func()) {
	if !p.beginFlush() {
		return func() {}
	}
	await = func() { <-p.closed }
	for p.finish(); ; {
		ended := p.ended.Load()
		select {
		case <-p.closed:
			return await
		case <-time.After(blockedGrace):
			if p.blocked.Load() > 0 && p.begun.Load() == ended {
				return await
			}
		}
	}
}
