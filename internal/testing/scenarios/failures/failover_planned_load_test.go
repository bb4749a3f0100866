//go:build integration

package failures_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// writeAccounts is the number of accounts of a writeLoad, and so the most calls that run at once.
const writeAccounts = 24

// A writeLoad writes values of one size to one slot, and keeps a ledger of the outcomes.
type writeLoad struct {
	ctx      context.Context
	t        *testing.T
	accounts []*writeAccount
	ended    atomic.Int64 // number of calls
}

// A writeAccount makes one call at a time. Each call stores a value, and adds a field with its own ID to a hash.
type writeAccount struct {
	client      *slotmesh.Client
	kind        writeKind
	hash, other string // keys
	value       string
	outcomes    map[string]slotmesh.Outcome // by the ID of the call
	failures    []error
}

type writeKind struct {
	name string
	call func(a *writeAccount, ctx context.Context, id string) (slotmesh.Outcome, error)
}

// Single commands are listed most often, because several of them must share a connection.
var writeKinds = []writeKind{
	{"command", (*writeAccount).command},
	{"pipeline", (*writeAccount).pipeline},
	{"command", (*writeAccount).command},
	{"transaction", (*writeAccount).transaction},
	{"command", (*writeAccount).command},
	{"Watch", (*writeAccount).watch},
}

func newWriteLoad(ctx context.Context, t *testing.T, client *slotmesh.Client, slot uint16, size int) *writeLoad {
	l := &writeLoad{ctx: ctx, t: t}
	for i := range writeAccounts {
		a := &writeAccount{
			client: client, kind: writeKinds[i%len(writeKinds)],
			hash: harness.KeyIn(slot, fmt.Sprint("hash:", i)), other: harness.KeyIn(slot, fmt.Sprint("other:", i)),
			value: strings.Repeat(string(rune('a'+i)), size), outcomes: make(map[string]slotmesh.Outcome),
		}
		require.NoError(t, client.HSet(ctx, a.hash, "value", "").Err())
		require.NoError(t, client.Set(ctx, a.other, "", 0).Err())
		l.accounts = append(l.accounts, a)
	}
	return l
}

func (a *writeAccount) command(ctx context.Context, id string) (slotmesh.Outcome, error) {
	added, err := a.client.HSet(ctx, a.hash, "value", a.value, id, 1).Result()
	if err == nil && added != 1 {
		return slotmesh.Done, errors.New("the command ran twice")
	}
	return slotmesh.OutcomeOf(err), err
}

func (a *writeAccount) pipeline(ctx context.Context, id string) (slotmesh.Outcome, error) {
	p := a.client.Pipeline()
	p.Set(ctx, a.other, id+a.value, 0)
	count := p.HIncrBy(ctx, a.hash, id, 1)
	read := p.Get(ctx, a.other)
	_, err := p.Exec(ctx)
	if err == nil && read.Val() != id+a.value {
		err = errors.New("the pipeline has not read its own write")
	}
	return slotmesh.OutcomeOf(count.Err()), err
}

func (a *writeAccount) transaction(ctx context.Context, id string) (slotmesh.Outcome, error) {
	_, err := a.client.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Set(ctx, a.other, a.value, 0)
		p.HIncrBy(ctx, a.hash, id, 1)
		return nil
	})
	return slotmesh.OutcomeOf(err), err
}

func (a *writeAccount) watch(ctx context.Context, id string) (slotmesh.Outcome, error) {
	err := a.client.Watch(ctx, func(tx *redis.Tx) error {
		if err := tx.HGet(ctx, a.hash, "value").Err(); err != nil {
			return err
		}
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.HSet(ctx, a.hash, "value", a.value)
			p.HIncrBy(ctx, a.hash, id, 1)
			return nil
		})
		return err
	}, a.hash)
	if err == redis.TxFailedErr { // a key that moves counts as changed
		return slotmesh.NotExecuted, nil
	}
	return slotmesh.OutcomeOf(err), err
}

func (l *writeLoad) call(a *writeAccount) {
	id := strconv.Itoa(len(a.outcomes))
	outcome, err := a.kind.call(a, l.ctx, id)
	a.outcomes[id] = outcome
	if err != nil {
		a.failures = append(a.failures, fmt.Errorf("%s: %w", a.kind.name, err))
	}
	l.ended.Add(1)
}

// A writeCaller makes calls until `going` ends, and returns when they have all ended.
type writeCaller struct {
	name string
	run  func(l *writeLoad, going context.Context)
}

var writeCallers = []writeCaller{{"in a loop", (*writeLoad).inLoops}, {"at their own pace", (*writeLoad).atOwnPace}}

// inLoops runs a worker for each account. While all workers wait, the server gets no further request.
func (l *writeLoad) inLoops(going context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	for _, a := range l.accounts {
		workers.Go(func() {
			for ; going.Err() == nil; time.Sleep(5 * time.Millisecond) { // the pause leaves the servers time to replicate
				l.call(a)
			}
		})
	}
}

// atOwnPace starts a group of calls every 10 ms, as the requests of a service do. It does not wait for earlier calls, but
// leaves a call out if no account is free.
func (l *writeLoad) atOwnPace(going context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	free := make(chan *writeAccount, len(l.accounts))
	for _, a := range l.accounts {
		free <- a
	}
	for ; going.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for range min(writeAccounts/2, len(free)) {
			a := <-free
			calls.Go(func() {
				l.call(a)
				free <- a
			})
		}
	}
}

// during runs the load from some calls before the event until its end, and then waits for the running calls.
func (l *writeLoad) during(callers writeCaller, event func()) {
	going, stop := context.WithCancel(l.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { callers.run(l, going) })
	l.awaitCalls(2 * writeAccounts)
	event()
}

// awaitCalls waits until n more calls have ended.
func (l *writeLoad) awaitCalls(n int64) {
	enough := l.ended.Load() + n
	require.Eventually(l.t, func() bool { return l.ended.Load() >= enough }, harness.Timeout, time.Millisecond, "the calls hang")
}

// requireLedger checks that the servers have each acknowledged write once, and no write that was reported as not executed.
func (l *writeLoad) requireLedger() {
	for _, a := range l.accounts {
		stored, err := a.client.HGetAll(l.ctx, a.hash).Result()
		require.NoError(l.t, err)
		delete(stored, "value")
		want := maps.Clone(stored)
		for id, outcome := range a.outcomes {
			if outcome == slotmesh.Done || outcome == slotmesh.Unknown && stored[id] != "" {
				want[id] = "1"
			} else {
				delete(want, id)
			}
		}
		require.Equal(l.t, want, stored, "how often each call of the kind %q has run", a.kind.name)
	}
}

func (l *writeLoad) requireNoFailure() {
	for _, a := range l.accounts {
		assert.NoError(l.t, errors.Join(a.failures...))
	}
}
