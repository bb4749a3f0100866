package node

import (
	"context"
	"sync/atomic"
)

// A Party is the concurrent calls of one caller, such as the rounds of a large batch. They take one place in a WaitLimit. A nil
// Party stands for a call that is alone.
type Party struct{ waiting atomic.Int32 }

type partyKey struct{}

// WithParty returns a context whose calls are a Party.
func WithParty(ctx context.Context) context.Context {
	return context.WithValue(ctx, partyKey{}, new(Party))
}

// PartyOf returns the Party of ctx, or nil.
func PartyOf(ctx context.Context) *Party {
	p, _ := ctx.Value(partyKey{}).(*Party)
	return p
}

func (p *Party) join() (isFirst bool) { return p == nil || p.waiting.Add(1) == 1 }

func (p *Party) leave() (wasLast bool) { return p == nil || p.waiting.Add(-1) == 0 }
