package loader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	// maxDeletions is how many failed deletions a client remembers.
	maxDeletions = 100_000
	// deleteEvery is the pause between two attempts to delete them.
	deleteEvery = 500 * time.Millisecond
)

// A deletion is the key of a call of Invalidate.
type deletion struct {
	key   string
	alias alias
}

// deletions holds the keys that Invalidate could not delete. Their values are not served, under any alias.
type deletions struct {
	count    atomic.Int64                    // len(failed), so that hits need no lock while it is 0
	failures atomic.Uint64                   // number of the latest failure
	held     atomic.Pointer[context.Context] // lets deletions pass during a graceful shutdown

	mu       sync.RWMutex
	failed   map[deletion]uint64 // the number of its latest failure
	keys     map[string]int      // how many entries of `failed` have the key
	retrying bool                // a goroutine works on the keys
}

// Invalidate deletes at least one key. If that fails, the client keeps trying in the background.
//
// The source has changed whether or not the caller still waits, so the deletion gets releaseWait even if ctx has ended.
func (c *Cache) Invalidate(ctx context.Context, keys []string) error {
	followed, aliases := c.followKeys(ctx)
	attempt, cancel := outlast(followed, releaseWait)
	defer cancel()
	before := c.group.deletions.failures.Load()
	results, err := c.delete(attempt, c.client, keys)
	all := make([]deletion, len(keys))
	for i, key := range keys {
		all[i] = deletion{key, aliases.of(key)}
	}
	failed := c.settle(all, results, before)

	c.mu.Lock()
	for _, d := range all {
		if f := c.flights[flightKey{key: d.key, alias: d.alias}]; f != nil && f.state == claimed {
			c.revoke(f) // the next renewal would notice that too, but later
		}
	}
	c.unlock()

	if err == nil {
		return nil
	}
	forgotten, start := c.group.deletions.add(failed)
	if start {
		go c.retryDeletions()
	}
	if forgotten > 0 {
		c.warn("too many keys wait for their deletion, so old values may return")
		return fmt.Errorf("slotmesh: %d keys will not be tried again, because %d others wait for their deletion: %w", forgotten, maxDeletions, err)
	}
	return err
}

// outlast returns a context that has at least d, and that ends d after ctx is cancelled.
func outlast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, stopTimer := context.WithoutCancel(ctx), func() {}
	if deadline, ok := ctx.Deadline(); ok {
		longer, stopTimer = context.WithTimeout(longer, max(time.Until(deadline), d))
	}
	longer, cancel := context.WithCancel(longer)
	stop := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled && sleep.For(longer, d) == nil {
			cancel()
		}
	})
	return longer, func() {
		stop()
		stopTimer()
		cancel()
	}
}

// delete sends DEL.
func (c *Cache) delete(ctx context.Context, client batch.Executor, keys []string) (*batch.Results, error) {
	held := c.group.deletions.held.Load()
	ctx = marks.With(ctx, func(m *marks.Marks) {
		m.Idempotent = true
		if held != nil {
			m.HeldBy = marks.Of(*held).HeldBy
		}
	})
	return batch.Del(ctx, client, keys)
}

// settle forgets the deletions that have succeeded, and returns the others. `before` is the number of the latest failure before
// they were sent. A later failure may be about a later change of the source.
func (c *Cache) settle(sent []deletion, results *batch.Results, before uint64) (failed []deletion) {
	for i := range sent {
		if err := results.Err(i); err != nil {
			c.noteMistake(err)
			failed = append(failed, sent[i])
		}
	}
	d := &c.group.deletions
	if d.count.Load() == 0 {
		return failed
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, done := range sent {
		if failure, waits := d.failed[done]; waits && failure <= before && results.Err(i) == nil {
			delete(d.failed, done)
			d.dropKey(done.key)
		}
	}
	d.count.Store(int64(len(d.failed)))
	return failed
}

// retryDeletions runs until all keys are deleted, or the client is closed. Up to six attempts overlap, so that a silent
// shard does not delay the keys of the others.
func (c *Cache) retryDeletions() {
	ctx := c.group.context()
	for pause := time.Duration(0); sleep.For(ctx, pause) == nil; {
		keys := c.group.deletions.due()
		if len(keys) == 0 {
			return
		}
		go c.retry(ctx, keys)
		pause = lockLifeFor(len(keys)) / (lockLife / deleteEvery)
	}
}

// retry makes one attempt. The keys that fail stay in the set.
//
// If hooks change keys, they may need the context of the caller for that. So a key that has passed them goes to the server
// as it did the first time, without them. Only a key that they have refused passes them again, with that context.
func (c *Cache) retry(ctx context.Context, due []deletion) {
	ctx, cancel := context.WithTimeout(ctx, lockLifeFor(len(due)))
	defer cancel()
	if !c.group.hooksChangeKeys.Load() {
		c.deleteAgain(ctx, c.background, due)
		return
	}
	byCall := make(map[*origin][]deletion)
	for _, d := range due {
		byCall[d.alias.private] = append(byCall[d.alias.private], d)
	}
	var calls errgroup.Group
	calls.SetLimit(defaultWorkers)
	for from, due := range byCall {
		client := c.background
		if from == nil {
			client = newUnhookedClient(c.client)
		}
		calls.Go(func() error {
			c.deleteAgain(withValuesOf(ctx, from), client, due)
			return nil
		})
	}
	_ = calls.Wait()
}

func (c *Cache) deleteAgain(ctx context.Context, client batch.Executor, due []deletion) {
	_, isUnhooked := client.(*unhookedClient)
	keys := make([]string, len(due))
	for i, d := range due {
		keys[i] = d.key
		if isUnhooked && d.alias.changed {
			keys[i] = d.alias.sent
		}
	}
	before := c.group.deletions.failures.Load()
	results, _ := c.delete(routing.WithMaxWait(ctx, deleteEvery), client, keys) // each key has its own error
	c.settle(due, results, before)
}

// BeginShutdown lets the deletions of all caches of the client pass a graceful shutdown, and makes that wait for a last
// attempt at the pending ones. It ends their refreshes.
func (c *Cache) BeginShutdown() {
	held, release, err := c.client.Hold(c.group.context())
	c.group.endServing()
	if err != nil {
		return
	}
	d := &c.group.deletions
	d.held.Store(&held)
	time.AfterFunc(lockLife, func() { d.held.Store(nil) }) // or deletions that overlap would keep the shutdown waiting for ever
	d.mu.RLock()
	keys := slices.Collect(maps.Keys(d.failed))
	d.mu.RUnlock()
	if len(keys) == 0 {
		release()
		return
	}
	go func() {
		defer release()
		c.retry(held, keys)
	}()
}

// add remembers deletions. It returns how many did not fit, and whether the caller must start retryDeletions.
func (d *deletions) add(failed []deletion) (forgotten int, start bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == nil {
		d.failed, d.keys = make(map[deletion]uint64), make(map[string]int)
	}
	failure := d.failures.Add(1)
	for _, f := range failed {
		_, known := d.failed[f]
		if !known && len(d.failed) >= maxDeletions {
			forgotten++
			continue
		}
		f.key = strings.Clone(f.key)
		d.failed[f] = failure
		if !known {
			d.keys[f.key]++
		}
	}
	d.count.Store(int64(len(d.failed)))
	start, d.retrying = !d.retrying, true
	return forgotten, start
}

// dropKey undoes one count of a key. It needs d.mu.
func (d *deletions) dropKey(key string) {
	if n := d.keys[key]; n > 1 {
		d.keys[strings.Clone(key)] = n - 1 // an assignment also replaces the key, which can be the memory of a caller
	} else {
		delete(d.keys, key)
	}
}

// due returns the deletions. If there are none, retryDeletions must end.
func (d *deletions) due() []deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.failed) == 0 {
		d.failed, d.keys, d.retrying = nil, nil, false
	}
	return slices.Collect(maps.Keys(d.failed))
}

// has reports whether a key waits for its deletion.
func (d *deletions) has(key string) bool {
	if d.count.Load() == 0 {
		return false
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	_, waits := d.keys[key]
	return waits
}

// split separates the positions whose keys wait for their deletion from the others.
func (d *deletions) split(keys []string, at []int) (others, outdated []int) {
	if d.count.Load() == 0 {
		return at, nil
	}
	for _, i := range at {
		if d.has(keys[i]) {
			outdated = append(outdated, i)
		} else {
			others = append(others, i)
		}
	}
	return others, outdated
}
