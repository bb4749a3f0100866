// Package turns makes the optimistic updates of one key run one after the other, once they have had a conflict.
//
// Of the attempts that change a key at the same time, only one succeeds. So n callers that all try again at once need
// n²/2 attempts, and callers that take turns need one more each. Turns only save work: the server decides which attempt
// succeeds, so an attempt may always run without its turn.
package turns

import (
	"context"
	"sync"
	"time"
)

// maxWait limits the wait for a turn, as in Watch. The attempt that has the turn may be slow, or wait for one behind it.
const maxWait = time.Second

// Queues has a queue for each key whose attempts take turns. The zero value is empty. It is safe for concurrent use.
type Queues struct {
	mu    sync.Mutex
	byKey map[string]*queue
}

type queue struct {
	key      string
	attempts int           // waiting or running; guarded by Queues.mu
	turn     chan struct{} // full while an attempt has the turn
	pass     chan struct{} // lets one waiting attempt run without the turn
}

// A Turn is the state of one attempt.
type Turn struct {
	queue *queue // nil if the key has none
	held  bool
}

// Await returns when an attempt may run, at the latest after 1 s or a quarter of the time that ctx has left. It waits only
// if the key has a queue, or if the caller's previous attempt has had a conflict. The caller must pass the result to End.
func (qs *Queues) Await(ctx context.Context, key string, afterConflict bool) Turn {
	q := qs.join(key, afterConflict)
	if q == nil {
		return Turn{}
	}
	wait := maxWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/4)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case q.turn <- struct{}{}:
		return Turn{queue: q, held: true}
	case <-q.pass:
	case <-timer.C:
	case <-ctx.Done():
	}
	return Turn{queue: q}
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
		q = &queue{key: key, turn: make(chan struct{}, 1), pass: make(chan struct{})}
		qs.byKey[key] = q
	}
	q.attempts++
	return q
}

// End ends an attempt. `competed` says that it has changed the key, or has had a conflict.
//
// Other attempts gain nothing from turns, so each of them lets one more attempt run. Otherwise a single conflict would limit
// a busy key to one attempt per round trip for ever, even if all later attempts only read it.
func (qs *Queues) End(t Turn, competed bool) {
	q := t.queue
	if q == nil {
		return
	}
	if t.held {
		<-q.turn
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
