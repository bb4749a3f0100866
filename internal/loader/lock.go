package loader

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	// lockLife is the TTL of a lock. A renewal resets it whenever a quarter has passed.
	lockLife = 3 * time.Second

	// releaseWait is how long a call waits for the release of its locks, and for a store or a deletion after its context
	// has ended.
	releaseWait = 100 * time.Millisecond
)

// lockLifeFor returns the TTL of the locks of a load with n keys. It grows with n, because the first lock must last until
// the last one is taken, and the last one until all rows are stored.
func lockLifeFor(n int) time.Duration { return lockLife * time.Duration(1+n/10_000) }

// A key holds one of three things. Other releases of this package read them too, so they must not change:
//
//	a string                                the value
//	a hash with the field slotmesh:loading  a lock; the field has the token of its holder
//	a hash with the field slotmesh:absent   the mark that the source has no row
//
// They share the key, so that a DEL or SET of it revokes the lock and removes the mark. They are hashes, so that GET
// cannot mistake them for a value. A release that knows no marks reports WRONGTYPE for one.
//
// Each script has one key, so that it also runs while the slot migrates. For the same reason, no script uses its key
// after it has deleted it: the node would take the key for one that has moved. ARGV[1] is always the caller's token.
//
// Each script first reads the token of the lock's owner into the Lua variable `holder`. If the key holds a value
// instead of a lock, this HGET fails. `holder` is then an error table instead of a string.
const (
	readHolder = `local holder = redis.pcall('hget', KEYS[1], 'slotmesh:loading')
if type(holder) == 'table' and not string.find(holder.err, 'WRONGTYPE') then return holder end `
	ifHeld = readHolder + `if holder ~= ARGV[1] then return 0 end `

	// acquireScript returns the value of the key, a list with the token of its lock, or one of the numbers below. It
	// replaces a mark with the lock unless ARGV[3] is 1. If ARGV[2], the life of the lock, is 0, it changes nothing.
	acquireScript = readHolder + `
if type(holder) == 'string' then return {holder} end
local exists = redis.call('exists', KEYS[1]) == 1
if exists then
	if holder or not redis.call('hget', KEYS[1], 'slotmesh:absent') then return redis.pcall('get', KEYS[1]) end
	if ARGV[3] == '1' then return 2 end
end
if ARGV[2] == '0' then return 3 end
redis.call('hset', KEYS[1], 'slotmesh:loading', ARGV[1])
if exists then redis.call('hdel', KEYS[1], 'slotmesh:absent') end
local done = redis.pcall('pexpire', KEYS[1], ARGV[2])
if done ~= 1 then redis.call('del', KEYS[1]) end
return done`

	renewScript   = ifHeld + `return redis.call('pexpire', KEYS[1], ARGV[2])`
	releaseScript = ifHeld + `return redis.call('del', KEYS[1])`
	storeScript   = ifHeld + `return redis.call('set', KEYS[1], unpack(ARGV, 2))`
	markScript    = ifHeld + `
redis.call('hset', KEYS[1], 'slotmesh:absent', '1')
redis.call('hdel', KEYS[1], 'slotmesh:loading')
return redis.call('pexpire', KEYS[1], ARGV[2])`

	// discardScript deletes a key if it has the value ARGV[2]. A plain DEL could hit the lock of a caller that is already
	// replacing this value.
	discardScript = `if redis.pcall('get', KEYS[1]) ~= ARGV[2] then return 0 end return redis.call('del', KEYS[1])`
)

// Replies of acquireScript.
const (
	acquired int64 = 1
	marked   int64 = 2
	free     int64 = 3
)

// lockLost is the reply of the scripts that need the lock, if the caller no longer has it.
const lockLost int64 = 0

// locks describes the locks of one load. A lock gives the right to store its key.
type locks struct {
	token   string
	life    time.Duration
	renewed time.Time // when the last scripts were sent that took or renewed all locks
	deleted bool      // all keys were deleted before their locks could expire, so the renewal has ended

	stopRenewal func()
}

func script(source, key, token string, args ...any) redis.Cmder {
	return redis.NewCmd(context.Background(), append([]any{"eval", source, 1, key, token}, args...)...)
}

func replyOf(script redis.Cmder) any { return script.(*redis.Cmd).Val() }

// run sends at least one script, each to the master of its key. The value of `repeatable` says whether they may run
// twice. It overrides slotmesh.Idempotent, if the caller has used it.
func run(ctx context.Context, client batch.Executor, repeatable bool, scripts []redis.Cmder) *batch.Results {
	ctx = marks.With(ctx, func(m *marks.Marks) { m.Expendable, m.Idempotent = true, repeatable })
	results, _ := batch.Do(ctx, client, scripts) // the scripts are valid, and each has its own error
	return results
}

// An answer is what acquireScript has found for a key.
type answer struct {
	reply   any    // nil if the script has failed
	asOf    uint64 // the Cache's clock when the script was sent
	failure Result // from bypass, if the script has failed
	private bool   // it has failed because the call has no time left
}

// holder returns the token of the lock, if another load has one.
func (a answer) holder() (token string, locked bool) {
	if list, _ := a.reply.([]any); len(list) == 1 {
		token, locked = list[0].(string)
	}
	return token, locked
}

// acquire tries once to lock each key. If `life` is 0, it only looks at the keys.
func (c *call) acquire(ctx context.Context, client batch.Executor, flights []*flight, token string, life time.Duration) []answer {
	if len(flights) == 0 {
		return nil
	}
	scripts := make([]redis.Cmder, len(flights))
	for n, f := range flights {
		scripts[n] = script(acquireScript, f.key, token, life.Milliseconds(), c.opts.KnowsAbsent)
	}
	asOf := c.clock.Add(1)
	limited, cancel := c.limit(ctx, len(flights))
	// Taking a lock must not be retried. A delayed duplicate could recreate the lock after a DEL has revoked it.
	sent := run(limited, client, life == 0, scripts)
	cancel()

	answers, bypassed := make([]answer, len(flights)), false
	var doubtful []*flight   // the script may have taken these locks despite its error
	var unanswered []*flight // or it may still do so
	for n, f := range flights {
		err := sent.Err(n)
		if err == nil {
			answers[n] = answer{reply: replyOf(scripts[n]), asOf: asOf}
			continue
		}
		c.noteMistake(err)
		// If too little time is left for a retry, the client returns DeadlineExceeded before ctx ends.
		private := lifetime.ContextEnded(ctx) != nil || (c.opts.Wait == 0 && errors.Is(err, context.DeadlineExceeded))
		if c.group.context().Err() != nil {
			err = routing.ErrClosed
		}
		answers[n] = answer{failure: c.bypass(ctx, err), private: private}
		bypassed = bypassed || answers[n].failure.Err == nil
		if life > 0 && sent.Outcome(n) != routing.NotExecuted {
			doubtful = append(doubtful, f)
			if replyText(err) == "" {
				unanswered = append(unanswered, f)
			}
		}
	}
	if len(unanswered) > 0 {
		go c.keepReleasing(ctx, unanswered, token, life)
	}
	if done := c.release(ctx, doubtful, token); !bypassed { // do not wait again for a shard that has failed
		awaitRelease(done)
	}
	return answers
}

// apply acts on an answer other than `acquired`. It needs Cache.mu.
func (c *call) apply(f *flight, a answer) {
	token, held := a.holder()
	switch now := time.Now(); {
	case a.failure.Err != nil:
		c.fail([]*flight{f}, a.failure.Err, a.private)
	case a.failure.CacheErr != nil:
		c.end(f, func(w *wait) bool {
			if w.twin != nil && w.twin.answered {
				return true // the call has its row
			}
			if w.call.patience(1) <= 2*c.patience(1) { // for a call with much more time, the shard may be quick enough
				w.take(a.failure)
			}
			return false
		})
	case held:
		c.setOwner(f, token)
		f.missed = true
		if f.lockedSince.IsZero() {
			f.lockedSince = now
		}
		waited := now.Sub(f.lockedSince)
		f.nextPoll = now.Add(min(max(waited, firstPause), maxPause))
		c.setState(f, locked)
		if c.opts.LoadTimeout > 0 && waited > c.opts.LoadTimeout+lockLife { // that process may have no timeout
			c.apply(f, answer{failure: c.bypass(context.Background(), errLockedLong)})
		}
	case a.reply == free:
		f.lockedSince = time.Time{}
		c.setState(f, unclaimed)
	default:
		value, found := a.reply.(string)
		c.land(f, Result{Value: value, Found: found, Hit: true}, a.asOf)
	}
}

// keepLocks renews the locks of the load until stopRenewal is called. Most loads end before the first renewal, so a timer
// starts the goroutine.
func (l *load) keepLocks(ctx context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	pause, done := l.locks.life/4, make(chan struct{})
	timer := time.AfterFunc(pause, func() {
		defer close(done)
		defer context.AfterFunc(l.call.group.context(), cancel)()
		held := slices.DeleteFunc(slices.Clone(l.flights), func(f *flight) bool { return f.uncached })
		for len(held) > 0 && ctx.Err() == nil {
			held = l.renew(ctx, held)
			l.locks.deleted = len(held) == 0 && !l.locks.mayHaveExpired()
			_ = sleep.For(ctx, pause)
		}
	})
	l.locks.stopRenewal = func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

// renew renews locks once, and returns those that are not known to be lost.
func (l *load) renew(ctx context.Context, flights []*flight) (kept []*flight) {
	c, began := l.call, time.Now()
	scripts := make([]redis.Cmder, len(flights))
	for n, f := range flights {
		scripts[n] = script(renewScript, f.key, l.locks.token, l.locks.life.Milliseconds())
	}
	ctx, cancel := context.WithTimeout(ctx, l.locks.life/2) // a failed shard must not let the locks on other shards expire
	defer cancel()
	if run(ctx, c.background, true, scripts).Count() == int64(len(scripts)) && !l.locks.mayHaveExpired() {
		l.locks.renewed = began
	}
	c.mu.Lock()
	defer c.unlock()
	for n, f := range flights {
		if replyOf(scripts[n]) == lockLost {
			c.revoke(f)
		} else {
			kept = append(kept, f)
		}
	}
	return kept
}

func (l *locks) mayHaveExpired() bool { return !l.deleted && time.Since(l.renewed) >= l.life }

// A storeOutcome says what became of one row. Without a lock and without an error, the key was deleted during the load.
type storeOutcome struct {
	hadLock bool
	err     error
}

// store replaces each lock with its row, or releases it if there is nothing to store. It waits only as long as a round
// trip may take. But the work goes on, because a lock that stays behind makes all callers wait until it expires.
func (l *load) store(ctx context.Context, rows []Row) []storeOutcome {
	c, outcomes := l.call, make([]storeOutcome, len(rows))
	var at []int
	for n, f := range l.flights {
		if !f.uncached { // without a lock, the store would not notice that the key was deleted meanwhile
			at = append(at, n)
		}
	}
	if len(at) == 0 {
		return outcomes
	}
	send := func(ctx context.Context, at []int, outcomes []storeOutcome) (failed []int) {
		scripts := make([]redis.Cmder, len(at))
		for k, n := range at {
			key, row := l.flights[n].key, rows[n]
			if c.group.deletions.has(key) { // Invalidate could not revoke the lock
				row.TTL = 0
			}
			scripts[k] = row.script(key, l.locks.token)
		}
		sent := run(ctx, c.background, true, scripts)
		for k, n := range at {
			switch err := sent.Err(k); {
			case err != nil:
				outcomes[n].err, failed = err, append(failed, n)
			case replyOf(scripts[k]) != lockLost:
				outcomes[n].hadLock = true
			case l.locks.mayHaveExpired():
				outcomes[n].err = errLockExpired
			}
		}
		return failed
	}
	attempt, stop := outlast(ctx, releaseWait)
	defer stop()
	attempt, expire := context.WithTimeout(attempt, l.locks.life)
	defer expire()
	attempt, cancel := c.limit(attempt, len(at))
	defer cancel()
	failed := send(attempt, at, outcomes)
	if len(failed) == 0 {
		return outcomes
	}
	done := c.inBackground(ctx, l.locks.life, func(ctx context.Context) {
		var left []*flight
		for _, n := range send(ctx, failed, make([]storeOutcome, len(rows))) {
			left = append(left, l.flights[n])
		}
		awaitRelease(c.release(ctx, left, l.locks.token))
	})
	for _, n := range failed {
		c.noteMistake(outcomes[n].err)
		if replyText(outcomes[n].err) == "" {
			done = nil // do not wait again for a shard that has failed
		}
	}
	awaitRelease(done)
	return outcomes
}

// script returns the script that replaces a lock with the row.
func (r Row) script(key, token string) redis.Cmder {
	switch {
	case r.TTL == 0:
		return script(releaseScript, key, token)
	case r.TTL == NoExpiry:
		return script(storeScript, key, token, r.Value)
	case r.Found:
		return script(storeScript, key, token, r.Value, "px", r.TTL.Milliseconds())
	default:
		return script(markScript, key, token, r.TTL.Milliseconds())
	}
}

// release removes locks in the background. If that fails, they expire.
func (c *Cache) release(ctx context.Context, flights []*flight, token string) (done <-chan struct{}) {
	var scripts []redis.Cmder
	for _, f := range flights {
		if !f.uncached {
			scripts = append(scripts, script(releaseScript, f.key, token))
		}
	}
	if len(scripts) == 0 {
		return nil
	}
	return c.inBackground(ctx, lockLifeFor(len(scripts)), func(ctx context.Context) { run(ctx, c.background, true, scripts) })
}

// keepReleasing repeats a release for the life of a lock. The first one may have overtaken the script that takes the
// lock, on another connection. A shutdown does not wait for this.
func (c *Cache) keepReleasing(caller context.Context, flights []*flight, token string, life time.Duration) {
	ctx := c.group.context()
	if c.group.hooksChangeKeys.Load() {
		ctx = withValuesOf(ctx, &origin{caller})
	}
	ctx, cancel := context.WithTimeout(ctx, life)
	defer cancel()
	for sleep.For(ctx, life/8) == nil {
		scripts := make([]redis.Cmder, len(flights))
		for n, f := range flights {
			scripts[n] = script(releaseScript, f.key, token)
		}
		run(ctx, c.background, true, scripts)
	}
}

// awaitRelease waits for work in the background, if there is any, but only for releaseWait.
func awaitRelease(done <-chan struct{}) {
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(releaseWait):
	}
}

// discard deletes the values that the call has read at these positions. It returns the positions that must be loaded.
func (c *call) discard(ctx context.Context, at []int) (missing []int) {
	scripts := make([]redis.Cmder, len(at))
	for n, i := range at {
		scripts[n] = script(discardScript, c.keys[i], "", c.results[i].Value)
	}
	limited, cancel := c.limit(ctx, len(at))
	defer cancel()
	sent := run(limited, c.client, true, scripts)
	for n, i := range at {
		if err := sent.Err(n); err != nil {
			c.noteMistake(err)
			missing = append(missing, c.bypassAll(ctx, at[n:n+1], err)...)
		} else {
			c.results[i], missing = Result{}, append(missing, i)
		}
	}
	return missing
}
