package node

import (
	"context"
	"sync/atomic"
)

// A Party is the concurrent calls of one caller, such as the rounds of a large batch. They take one place in a WaitLimit. A nil
// Party stands for a call that is alone.
type Party struct {
	waiting     atomic.Int32
	interrupted context.Context // ends when the caller no longer wants the calls; independent of the caller's context
}

type partyKey struct{}

// WithParty returns a context whose calls are a Party, and a function that interrupts them. The Party of ctx interrupts them too.
//
// Hooks get this context, and may use it after the calls, so it ends only with ctx: see Interruptible. A child from
// context.WithCancel would have to be cancelled at the end, or stay in memory as long as ctx. `interrupt` need not be called.
func WithParty(ctx context.Context) (_ context.Context, interrupt func()) {
	p := &Party{interrupted: context.Background()}
	if outer := PartyOf(ctx); outer != nil {
		p.interrupted = outer.interrupted
	}
	p.interrupted, interrupt = context.WithCancel(p.interrupted)
	return context.WithValue(ctx, partyKey{}, p), interrupt
}

// Interruptible returns the context for a call behind the hooks. It is cancelled if the Party of ctx is interrupted. Call
// `release` after the call.
func Interruptible(ctx context.Context) (_ context.Context, release func()) {
	p := PartyOf(ctx)
	if p == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	if p.interrupted.Err() != nil {
		cancel() // AfterFunc would do that only after the call may have been sent
	}
	stop := context.AfterFunc(p.interrupted, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// PartyOf returns the Party of ctx, or nil.
func PartyOf(ctx context.Context) *Party {
	p, _ := ctx.Value(partyKey{}).(*Party)
	return p
}

func (p *Party) join() (isFirst bool) { return p == nil || p.waiting.Add(1) == 1 }

func (p *Party) leave() (wasLast bool) { return p == nil || p.waiting.Add(-1) == 0 }
