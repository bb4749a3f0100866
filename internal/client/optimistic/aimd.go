package optimistic

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"sync"
	"time"
)

// The calls ahead may be slow, or wait for a call behind them. So more calls may run whenever none has begun or ended for
// twice the time of the quickest one, plus minStall.
const minStall = 10 * time.Millisecond

// AIMD has a concurrency limit for each list of keys, for as long as a call watches it. The limit follows additive increase
// and multiplicative decrease: a conflict halves how many calls may run, and each call without one adds one.
//
// The zero value is empty. It is safe for concurrent use.
type AIMD struct {
	mu     sync.Mutex // also guards each limiter and permit
	byKeys map[string]*limiter
}

type limiter struct {
	keys     string
	running  int
	limit    int           // how many calls may run; 0 is no limit, until the first conflict
	halvings int           // how often limit was halved
	waiting  list.List     // of *AIMDPermit
	quickest time.Duration // of the calls that have ended
	moved    time.Time     // when a call last began to run, or ended
}

// An AIMDPermit belongs to one call.
type AIMDPermit struct {
	limiter  *limiter
	place    *list.Element // nil unless the call waits
	granted  chan struct{} // closed when the call may run; nil if it may at once
	began    time.Time
	halvings int // those of the limiter when the call began to run
}

// A Sleep waits until the time `wake`, or until `early` is closed. It returns an error if the call has ended.
type Sleep func(ctx context.Context, wake time.Time, early <-chan struct{}) error

// Await returns when a call may run, or has ended. The caller must pass the result to End.
//
// No call waits longer than 1 s, or a quarter of the time that ctx has left. A call whose permit would come later does not
// wait at all, because it would then run beside the others anyway.
func (a *AIMD) Await(ctx context.Context, keys []string, sleep Sleep) *AIMDPermit {
	patience := patienceOf(ctx)
	p := a.enter(strings.Join(keys, " "), patience)
	if p.granted == nil {
		return p
	}
	end := time.Now().Add(patience)
	for {
		wake, waits := a.checkStall(p)
		if !waits {
			return p
		}
		if wake.After(end) {
			wake = end
		}
		ended := sleep(ctx, wake, p.granted) // the first attempt finds this error too
		if ended != nil || !time.Now().Before(end) {
			a.stopWaiting(p)
			return p
		}
	}
}

// checkStall doubles the running calls if the limiter of p has stalled. It returns when to check again, if p still waits.
func (a *AIMD) checkStall(p *AIMDPermit) (next time.Time, waits bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := p.limiter
	stall := 2*l.quickest + minStall
	if p.place != nil && time.Since(l.moved) >= stall {
		l.limit = 2 * l.running
		l.admit()
	}
	return l.moved.Add(stall), p.place != nil
}

// enter returns the permit of a call that waits at most for `patience`.
func (a *AIMD) enter(keys string, patience time.Duration) *AIMDPermit {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byKeys == nil {
		a.byKeys = make(map[string]*limiter)
	}
	l := a.byKeys[keys]
	if l == nil {
		l = &limiter{keys: strings.Clone(keys)} // it can outlive this call
		a.byKeys[l.keys] = l
	}
	p := &AIMDPermit{limiter: l}
	if l.limit == 0 || l.running < l.limit || l.quickest*time.Duration(l.waiting.Len()) > patience {
		l.run(p)
	} else {
		p.place, p.granted = l.waiting.PushBack(p), make(chan struct{})
	}
	return p
}

func (a *AIMD) stopWaiting(p *AIMDPermit) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.place != nil {
		p.limiter.run(p)
	}
}

// End releases a permit. `conflict` says that a transaction has failed that would have changed a watched key: callers that
// merely watch a lease do not compete.
func (a *AIMD) End(p *AIMDPermit, conflict bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := p.limiter
	l.moved = time.Now()
	took := l.moved.Sub(p.began)
	l.quickest = min(took, cmp.Or(l.quickest, took))
	switch {
	case conflict && p.halvings == l.halvings: // calls that ran together count as one conflict
		l.limit = max(1, l.running/2)
		l.halvings++
	case !conflict && l.limit > 0:
		l.limit++
	}
	l.running--
	l.admit()
	if l.running == 0 {
		delete(a.byKeys, l.keys)
	}
}

// admit lets waiting calls run, as far as the limit allows.
func (l *limiter) admit() {
	for l.running < l.limit && l.waiting.Len() > 0 {
		l.run(l.waiting.Front().Value.(*AIMDPermit))
	}
}

func (l *limiter) run(p *AIMDPermit) {
	l.running++
	p.began, p.halvings = time.Now(), l.halvings
	l.moved = p.began
	if p.place != nil {
		l.waiting.Remove(p.place)
		p.place = nil
		close(p.granted)
	}
}
