// Package optimistic serves Update and Watch, which change a key only if nobody else has. A [Swapper] sends the conditional
// writes of Update. The rest limits how many updates of one key run at a time, once they have had a conflict.
// [Queues] runs the attempts of Update one after the other. [AIMD] adapts a limit for the calls of Watch.
//
// Of the attempts that change a key at the same time, only one succeeds. So n callers that all try again at once need
// n²/2 attempts, and callers that run one after the other need one more each. A permit only saves work: the server decides
// which attempt succeeds, so an attempt may always run without one.
package optimistic

import (
	"context"
	"strings"
	"sync"
	"time"
)

// maxWait limits the wait for a permit. The attempt that has the permit may be slow, or wait for one behind it.
const maxWait = time.Second

// patienceOf returns how long a call may wait for its permit.
func patienceOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxWait, time.Until(deadline)/4)
	}
	return maxWait
}

// Queues has a queue for each key whose attempts need a permit. The zero value is empty. It is safe for concurrent use.
type Queues struct {
	mu    sync.Mutex
	byKey map[string]*queue
}

type queue struct {
	key      string
	attempts int           // waiting or running; guarded by Queues.mu
	permit   chan struct{} // full while an attempt has the permit
	pass     chan struct{} // lets one waiting attempt run without the permit
}

// A Permit is the state of one attempt.
type Permit struct {
	queue *queue // nil if the key has none
	held  bool
}

// Await returns when an attempt may run, at the latest after 1 s or a quarter of the time that ctx has left. It waits only
// if the key has a queue, or if the caller's previous attempt has had a conflict. The caller must pass the result to End.
func (qs *Queues) Await(ctx context.Context, key string, afterConflict bool) Permit {
	q := qs.join(key, afterConflict)
	if q == nil {
		return Permit{}
	}
	timer := time.NewTimer(patienceOf(ctx))
	defer timer.Stop()
	select {
	case q.permit <- struct{}{}:
		return Permit{queue: q, held: true}
	case <-q.pass:
	case <-timer.C:
	case <-ctx.Done():
	}
	return Permit{queue: q}
}

func (qs *Queues) join(key string, create bool) *queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byKey[key]
	if q == nil {
		if !create {
			return nil
		}
		if qs.byKey == nil {
			qs.byKey = make(map[string]*queue)
		}
		q = &queue{key: strings.Clone(key), permit: make(chan struct{}, 1), pass: make(chan struct{})} // it can outlive this call
		qs.byKey[q.key] = q
	}
	q.attempts++
	return q
}

// End ends an attempt. `competed` says that it has changed the key, or has had a conflict.
//
// Other attempts gain nothing from permits, so each of them lets one more attempt run. Otherwise a single conflict would limit
// a busy key to one attempt per round trip for ever, even if all later attempts only read it.
func (qs *Queues) End(p Permit, competed bool) {
	q := p.queue
	if q == nil {
		return
	}
	if p.held {
		<-q.permit
	}
	if !competed {
		select {
		case q.pass <- struct{}{}:
		default:
		}
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.attempts--
	if q.attempts == 0 {
		delete(qs.byKey, q.key)
	}
}
