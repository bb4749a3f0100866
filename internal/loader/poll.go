package loader

import (
	"context"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/random"
)

const (
	// While another process holds a lock, the pause between two polls doubles within these limits.
	firstPause, maxPause = 2 * time.Millisecond, 100 * time.Millisecond

	// pollSample is how many of a call's locked keys are polled in each pause. Keys that were locked together are
	// stored together, so a few tell when the others are worth a look.
	pollSample = 8
)

// A poll names the flights that a call looks at in Redis, without taking a lock or a permit.
type poll struct {
	sample []*flight
	rest   []*flight // are looked at if a key of the sample has no lock
	next   time.Time // when the call must look at its flights again; zero if it is woken
}

// planPoll chooses the flights for a poll. It needs Cache.mu.
//
// A flight that waits for a permit is polled once. Its key may have a lock or a mark, and then needs no permit.
func (c *call) planPoll() (p poll) {
	now := time.Now()
	var due, recent []*flight // the polls of other calls count too
	for _, w := range c.waits {
		switch f := w.flight; {
		case f.state == unclaimed && !f.uncached && f.nextPoll.IsZero():
			p.sample = append(p.sample, f)
		case f.state == locked && f.nextPoll.After(now):
			recent = append(recent, f)
			if p.next.IsZero() || f.nextPoll.Before(p.next) {
				p.next = f.nextPoll
			}
		case f.state == locked:
			due = append(due, f)
		}
	}
	if n := min(len(due), pollSample-len(recent)); n > 0 {
		random.Rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
		p.sample, p.rest = append(p.sample, due[:n]...), append(due[n:], recent...)
	}
	for _, f := range p.sample {
		f.nextPoll = now.Add(maxPause) // until the reply is there
	}
	return p
}

func (c *call) poll(ctx context.Context, p poll) {
	flights, answers := p.sample, c.acquire(ctx, c.client, p.sample, "", 0)
	if slices.ContainsFunc(answers, func(a answer) bool {
		_, locked := a.holder()
		return a.reply != nil && !locked
	}) {
		flights, answers = append(flights, p.rest...), append(answers, c.acquire(ctx, c.client, p.rest, "", 0)...)
	}
	c.mu.Lock()
	defer c.unlock()
	for n, f := range flights {
		if f.state != claimed { // otherwise the answer is outdated
			c.apply(f, answers[n])
		}
	}
}
