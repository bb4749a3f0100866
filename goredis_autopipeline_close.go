package slotmesh

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
)

// blockedGrace is how long Close waits for an auto-pipeliner that has only blocking commands left.
const blockedGrace = time.Second

// autoPipeliners hands out the auto-pipeliners of a client, and ends them. They have a facade of their own, so that its
// hook sees only their commands, and its Close does not end the client's subscriptions.
type autoPipeliners struct {
	hooks      *hooks
	defaults   *redis.AutoPipelineOptions
	dialPubSub func() (net.Conn, error)

	begun, ended atomic.Int64 // batches, and single commands that do not block
	blocked      atomic.Int64 // running commands that block
	closing      atomic.Bool
	timedOut     atomic.Bool // go-redis has stopped waiting for a flush, after 30 s

	mu           sync.Mutex
	facade       *redis.Client // nil before the first auto-pipeliner
	sync, async  autoKind
	facadeClosed <-chan struct{} // nil before Close
}

// An autoKind stands for the synchronous or the asynchronous auto-pipeliners. A user who closes one gets another.
type autoKind struct {
	last    *redis.AutoPipeliner
	flushed <-chan struct{} // closed when last and all before it are closed and flushed; nil if there is none
}

// get returns the open auto-pipeliner of a kind, or else a new one.
func (p *autoPipeliners) get(k *autoKind, o *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing.Load() {
		return nil, ErrClosed
	}
	if p.facade == nil {
		offline, hook := decode.OfflineOptions(p.dialPubSub), &autoPipelineHook{p: p}
		offline.AutoPipelineOptions = p.defaults // for those that another auto-pipeliner hands out
		offline.PipelinePoolSize = 1             // never used, but without a free connection go-redis holds commands back behind a running batch
		p.facade = redis.NewClient(offline)
		p.facade.AddHook(hook)
		hook.added = true
	}
	return p.getLocked(k, o)
}

func (p *autoPipeliners) getLocked(k *autoKind, o *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error) {
	get := p.facade.AutoPipelineWithOptions
	if k == &p.async {
		get = p.facade.AsyncAutoPipelineWithOptions
	}
	auto, err := get(o)
	if err == nil && auto != k.last {
		// The Close of the facade waits for it too, but in a sync.Once, which stops the clock of package synctest.
		earlier := k.flushed
		k.last, k.flushed = auto, inBackground(func() {
			if auto.WaitClosed() != nil {
				p.timedOut.Store(true)
			}
			<-orDone(earlier)
		})
	}
	return auto, err
}

// inBackground runs f, and closes the channel afterwards.
func inBackground(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	return done
}

// orDone returns done, or a closed channel if it is nil.
func orDone(done <-chan struct{}) <-chan struct{} {
	if done != nil {
		return done
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// count counts the sending of cmds. Call the result when they have ended. Calls such as DBSize bypass the queue and are
// not refused by a closed auto-pipeliner, so they count only until Close begins.
func (p *autoPipeliners) count(queued bool, cmds ...redis.Cmder) (end func()) {
	switch {
	case (!queued || len(cmds) == 1) && slices.ContainsFunc(cmds, blocks): // a queue sends such a command alone
		p.blocked.Add(1)
		return func() { p.blocked.Add(-1) }
	case queued || !p.closing.Load():
		p.begun.Add(1)
		return func() { p.ended.Add(1) }
	default:
		return func() {}
	}
}

func blocks(cmd redis.Cmder) bool { return command.Blocks(cmd.Args()) }

// end makes the open auto-pipeliner of a kind refuse new commands, and send those that it has. It returns k.flushed.
func (p *autoPipeliners) end(k *autoKind) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.facade != nil {
		if auto, err := p.getLocked(k, nil); err == nil { // not k.last, because an auto-pipeliner hands out others too
			go auto.Close()
		}
	}
	return orDone(k.flushed)
}

// flush is the first part of Drain. It ends only the asynchronous auto-pipeliner, whose commands nobody may be waiting
// for. Running calls may still need the other.
func (p *autoPipeliners) flush(ctx context.Context) error {
	flushed := p.end(&p.async)
	select {
	case <-flushed:
	case <-ctx.Done():
	}
	select {
	case <-flushed:
		return nil
	default:
		return ctx.Err()
	}
}

// cutShort reports whether commands are left over from a flush that has timed out.
func (p *autoPipeliners) cutShort() bool {
	return p.timedOut.Load() && p.begun.Load() != p.ended.Load()
}

// close is the first part of Close. It has the order of go-redis, in which a hook of the synchronous auto-pipeliner may
// still use the other. The result waits for the commands that block.
func (p *autoPipeliners) close() (await func()) {
	p.closing.Store(true)
	first := p.awaitWhileBusy(p.end(&p.sync))
	if p.awaitWhileBusy(p.end(&p.async)) && first {
		p.awaitWhileBusy(p.closeFacade())
	}
	return func() { <-p.closeFacade() }
}

// closeFacade ends the subscriptions of the auto-pipeliners. It also waits for one that another has handed out, and that
// its user is closing.
func (p *autoPipeliners) closeFacade() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.facadeClosed == nil {
		facade, first, second := p.facade, orDone(p.sync.flushed), orDone(p.async.flushed)
		p.facadeClosed = inBackground(func() {
			<-first
			if <-second; facade != nil {
				_ = facade.Close()
			}
		})
	}
	return p.facadeClosed
}

// awaitWhileBusy waits for done. It returns false earlier if only commands that block are left.
func (p *autoPipeliners) awaitWhileBusy(done <-chan struct{}) bool {
	for {
		ended := p.ended.Load()
		select {
		case <-done:
			return true
		case <-time.After(blockedGrace):
			if p.blocked.Load() > 0 && p.begun.Load() == ended {
				return false
			}
		}
	}
}
