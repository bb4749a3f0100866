package loader

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

const (
	maxNoted = 10_000 // keys that wait for their round or their refresh; a further key stays stale until a later hit

	// defaultWorkers limits the refreshes without Options.MaxLoads. No caller waits for them, so a single loop over stale rows would
	// otherwise start thousands of queries at once.
	defaultWorkers = 32

	// roundsPerPause keeps a round short, so that refreshes reach the source as evenly as their calls have arrived.
	roundsPerPause = 100

	// recheckEvery limits how long a value counts as fresh without a look at its key. The key may have been loaded again, with
	// the same value but a shorter TTL.
	recheckEvery = time.Minute
)

// A Refresher finds the stale values among the hits of a Cache, and loads them again. A value is stale in the last part of its
// key's life, so the key holds nothing but the value.
//
// Calls only note their hits. After a pause, a round asks which of them are stale. The stale keys of each call then get one query,
// as if that call had missed them. Keys of different calls never share a query, which could be too slow, or fail for the rows of one.
//
// A key that is read all the time costs a PTTL about once a minute while it is fresh, and once a second while it is stale. It costs
// more with a short TTL or StaleTTL, or among tens of thousands of such keys.
//
// Loaders with other times may share the keys, as in a rolling deploy. One without StaleTTL never refreshes. While their StaleTTL
// differs, a row can get up to two extra queries in each TTL, or in each minute if that is shorter. See also noted.overlong.
//
// A Refresher has no goroutine while nothing is noted. It is safe for concurrent use.
type Refresher[ID any] struct {
	cache *Cache
	times refreshTimes
	query func(ids []ID, keys []string) Query
	fresh freshValues

	mu      sync.Mutex
	noted   map[notedKey]*noted[ID]
	latest  *round[ID]     // nil once its pause has ended
	waiting [][]*noted[ID] // the stale keys of each call, the oldest call first
	workers int            // goroutines that refresh them
}

// refreshTimes are the times that follow from the TTL and the StaleTTL of a loader.
type refreshTimes struct {
	staleTTL    time.Duration
	recheck     time.Duration // see recheckEvery
	pause       time.Duration // before a round, so that a popular key is not looked at for each hit
	longestLife int64         // of a key that this loader stores, in milliseconds, because a Duration could overflow
}

// A notedKey is a key, and what the hooks have changed it to.
type notedKey struct{ key, sent string }

// noted describes a key from its first hit until it has proved fresh, or its refresh has ended.
type noted[ID any] struct {
	id ID
	notedKey
	// origin is the call that has noted the key, if the hooks have changed any of its keys. They may have done so by its context,
	// and the query may then need that context too.
	origin *origin
	// overlong means that the key lives longer than refreshTimes.longestLife, as after a deploy that has lowered StaleTTL. The age of
	// its value is unknown, so it counts as stale.
	overlong bool

	hits  atomic.Int64 // that are not counted as stale yet
	value fingerprint  // of the last hit; Refresher.mu guards it
}

// A round has the keys of calls that have arrived at about the same time. One pipeline finds the stale ones.
type round[ID any] struct {
	begun time.Time
	calls [][]*noted[ID]
}

// NewRefresher returns a Refresher for values that are fresh for up to ttl, and then stale for staleTTL. The Cache must have
// Options.LoadTimeout and Options.Wait.
func NewRefresher[ID any](cache *Cache, ttl, staleTTL time.Duration, query func(ids []ID, keys []string) Query) *Refresher[ID] {
	r := &Refresher[ID]{cache: cache, query: query, noted: make(map[notedKey]*noted[ID])}
	r.times = refreshTimes{
		staleTTL:    staleTTL,
		recheck:     min(ttl, staleTTL/2, recheckEvery),
		pause:       max(time.Millisecond, min(ttl/20, staleTTL/20, time.Second)),
		longestLife: ttl.Milliseconds() + staleTTL.Milliseconds() + 1, // both are rounded down
	}
	r.fresh.start = time.Now()
	return r
}

// Hits are the results of one call of [Cache.Get].
type Hits struct {
	results []Result
	aliases *aliases
}

// Note makes a round look at the hits of a call, unless their values are known to be fresh.
func (r *Refresher[ID]) Note(ids []ID, keys []string, hits Hits) {
	now := r.fresh.now()
	var call []*noted[ID]
	var from *origin
	for i := range hits.results {
		result := &hits.results[i]
		if !result.Hit || !result.Found {
			continue
		}
		alias := hits.aliases.of(keys[i])
		if alias.changed {
			from = hits.aliases.origin
		}
		if value := fingerprintOf(cmp.Or(alias.sent, keys[i]), result.Value); r.fresh.until(value) <= now {
			call = r.note(call, ids[i], notedKey{keys[i], alias.sent}, value)
		}
	}
	for _, n := range call {
		n.origin = from
	}
	switch {
	case call == nil:
	case from == nil:
		r.joinRound(call)
	default: // one pipeline has only one context
		go r.run(&round[ID]{calls: [][]*noted[ID]{call}})
	}
}

// note records a hit. It appends the key to those of its call, unless an earlier call has it.
func (r *Refresher[ID]) note(call []*noted[ID], id ID, key notedKey, value fingerprint) []*noted[ID] {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.noted[key]
	if n == nil {
		if len(r.noted) >= maxNoted {
			return call
		}
		n = &noted[ID]{id: id, notedKey: notedKey{strings.Clone(key.key), key.sent}}
		CloneStrings(&n.id)
		r.noted[n.notedKey] = n
		call = append(call, n)
	}
	n.hits.Add(1)
	n.value = value
	return call
}

func (r *Refresher[ID]) joinRound(call []*noted[ID]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil || time.Since(r.latest.begun) > r.times.pause/roundsPerPause {
		r.latest = &round[ID]{begun: time.Now()}
		go r.run(r.latest)
	}
	r.latest.calls = append(r.latest.calls, call)
}

// run takes nothing from the context of any call, whose values may include the transaction of a request. But see noted.origin.
func (r *Refresher[ID]) run(round *round[ID]) {
	ctx := r.cache.group.untilShutdown()
	if sleep.For(ctx, r.times.pause) != nil {
		return
	}
	keys, values := r.closeRound(round)
	stale := r.findStale(withValuesOf(ctx, keys[0].origin), keys, values)
	for _, call := range round.calls {
		r.enqueue(ctx, call, stale)
	}
}

// closeRound lets no further call join a round. It returns its keys, and the value that each has had last.
func (r *Refresher[ID]) closeRound(round *round[ID]) (keys []*noted[ID], values []fingerprint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == round {
		r.latest = nil
	}
	keys = slices.Concat(round.calls...)
	for _, n := range keys {
		values = append(values, n.value)
	}
	return keys, values
}

// findStale returns the keys that are stale, and counts their hits. For the others it remembers how long their values are fresh.
func (r *Refresher[ID]) findStale(ctx context.Context, keys []*noted[ID], values []fingerprint) map[notedKey]bool {
	cmds := make([]redis.Cmder, len(keys))
	for i, n := range keys {
		cmds[i] = redis.NewDurationCmd(ctx, time.Millisecond, "pttl", n.key)
	}
	asked := r.fresh.now()
	r.cache.runForRefresh(ctx, cmds)
	staleTTL, recheck := r.times.staleTTL.Milliseconds(), r.times.recheck.Milliseconds()
	stale := make(map[notedKey]bool)
	for i, n := range keys {
		const noKey, noExpiry = -2, -1
		ttl, err := cmds[i].(*redis.DurationCmd).Result()
		left := ttl.Milliseconds()
		n.overlong = left > r.times.longestLife
		switch {
		case err != nil || ttl == noKey:
		case ttl == noExpiry:
			r.fresh.add(values[i], asked+recheck)
		case left > staleTTL && !n.overlong:
			r.fresh.add(values[i], asked+min(left-staleTTL, recheck))
		default:
			r.cache.counters.staleHits.Add(n.hits.Swap(0))
			stale[n.notedKey] = true
		}
	}
	return stale
}

// enqueue passes the stale keys of a call to the workers, and forgets its other keys.
func (r *Refresher[ID]) enqueue(ctx context.Context, call []*noted[ID], stale map[notedKey]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var due []*noted[ID]
	for _, n := range call {
		if stale[n.notedKey] {
			due = append(due, n)
		} else {
			delete(r.noted, n.notedKey)
		}
	}
	switch {
	case due == nil:
	case r.workers < cmp.Or(r.cache.opts.MaxLoads, defaultWorkers):
		r.workers++
		go r.work(ctx, due)
	default:
		r.waiting = append(r.waiting, due)
	}
}

// work refreshes the keys of a call, and then those that are waiting.
func (r *Refresher[ID]) work(ctx context.Context, call []*noted[ID]) {
	for ; call != nil; call = r.finish(call) {
		for r.newRefresh(call).run(ctx) == errYielded {
			if sleep.For(ctx, r.times.pause) != nil {
				return
			}
		}
	}
}

func (r *Refresher[ID]) newRefresh(call []*noted[ID]) *refresh {
	ids, keys, overlong := make([]ID, len(call)), make([]string, len(call)), make([]bool, len(call))
	for i, n := range call {
		ids[i], keys[i], overlong[i] = n.id, n.key, n.overlong
	}
	return &refresh{Cache: r.cache, refreshTimes: r.times, origin: call[0].origin, keys: keys, overlong: overlong, query: r.query(ids, keys)}
}

// finish forgets the keys of a call, and returns those of the next one. If there is none, the worker must end.
func (r *Refresher[ID]) finish(call []*noted[ID]) (next []*noted[ID]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range call {
		r.cache.counters.staleHits.Add(n.hits.Load())
		delete(r.noted, n.notedKey)
	}
	if len(r.waiting) == 0 {
		r.waiting = nil
		r.workers--
		return nil
	}
	next, r.waiting = r.waiting[0], r.waiting[1:]
	return next
}

// freshValues remembers until when values are fresh, so that a popular value costs one PTTL, and its hits need no lock. It is a
// direct-mapped table of 512 KiB. A value that another has displaced costs a further PTTL.
//
// Its times are in milliseconds since `start`.
type freshValues struct {
	start   time.Time
	entries [1 << 16]atomic.Uint64 // the tag of a fingerprint, and a time in the lower timeBits
}

const (
	timeBits = 40 // enough for 34 years
	maxTime  = 1<<timeBits - 1
)

// A fingerprint identifies a value in freshValues. It covers more than the key, because the next value may have a shorter TTL.
type fingerprint struct {
	index uint16
	tag   uint32
}

func fingerprintOf(key, value string) fingerprint {
	hash := maphash.String(seed, key)
	return fingerprint{index: uint16(hash), tag: uint32((hash + maphash.String(seed, value)) >> timeBits)}
}

func (f *freshValues) now() int64 { return time.Since(f.start).Milliseconds() }

// until returns 0 for an unknown value.
func (f *freshValues) until(value fingerprint) int64 {
	if entry := f.entries[value.index].Load(); uint32(entry>>timeBits) == value.tag {
		return int64(entry & maxTime)
	}
	return 0
}

func (f *freshValues) add(value fingerprint, until int64) {
	f.entries[value.index].Store(uint64(value.tag)<<timeBits | uint64(min(until, maxTime)))
}
