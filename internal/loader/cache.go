// Package loader implements slotmesh.Loader and Client.GetOrLoad. It loads missing keys from a source such as a
// database, and ensures that only one caller across all processes loads each key.
//
// A call first reads the cache. For each key that is missing, it then goes through these steps:
//
//	flight.go  It waits in the flight of the key, with all other calls of this Cache that need the key.
//	queue.go   One of these calls gets a permit, and claims all its flights that nobody else has claimed.
//	load.go    That call locks the keys, queries the source and stores the rows. The flights get the results.
//	lock.go    The lock is in Redis, in the missing key itself. If another process has it, the waiting calls poll.
//	spare.go   If the load of another call holds it up, the call also loads the key without the cache.
//
// Calls share a flight only if the hooks of the client send their keys as the same key: see aliases.go. They share no row that
// the codec refuses: see unencodable.go.
//
// With a Refresher, a hit may be stale. The call returns it, and two further steps run in the background:
//
//	stale.go    A round asks Redis which of the recent hits are stale.
//	refresh.go  A refresh claims those of one call, queries the source, and replaces the values whose keys are unchanged.
//
// Two rules hold everywhere. A call takes only a result that was read or confirmed after the call began, so it sees
// every earlier deletion. And a call that waits holds neither a permit nor a lock, so calls cannot deadlock, and a call
// that never gets a permit delays no other.
//
// # Locks
//
// Get locks its missing keys in Redis, and then loads and stores their values. It holds no lock while it waits for other
// callers, so calls cannot deadlock. If a load is cancelled because its caller's context has ended, the waiting caller with
// the latest deadline loads the keys instead.
//
// A lock expires after 3 s, plus 3 s for every 10,000 keys of its load. The Loader renews it while Load runs, but not while
// it stores the values. If your values are so large that storing them takes seconds, ask for fewer IDs in each call.
//
// For each missing key, the master runs one short script to lock it and one to store it. Renewing the lock takes another
// script every 750 ms. While another process holds the locks, Get polls up to eight of the keys. The polls slow down to
// ten a second.
//
// # Failed queries
//
// If Load fails, the Loader releases the locks. In each process, the callers that were waiting for these IDs make one more
// attempt together. If that fails too, they all get its error. But a caller never gets the error of a query that included
// IDs for which it has not asked, because one of those may be the cause.
//
// If a query for several IDs keeps failing, its callers pause for 150 ms. Other processes can then lock and load the rows
// that do not cause the failure.
//
// # Slow queries
//
// With LoadTimeout and without RequireCache, one slow row does not fail the callers of other rows. When Get has waited for
// another caller's query for half of the time until its deadline, it starts an extra query for its own IDs. It returns
// whichever result comes first, and does not store the result of the extra query.
//
// Get starts the extra query only if MaxLoads and MaxUncachedLoads allow one more, and if it may be faster. It may be
// faster if the slow query includes IDs that this call does not need, or if two loads of other processes have ended without
// a value. The extra queries that include one ID can use a quarter of MaxUncachedLoads. One more is allowed for that ID alone.
//
// # A Load that ignores its context
//
// Load should return when its context ends. If it does not, its IDs fail and their locks are released after
// LoadTimeout, and it stops counting for MaxLoads after twice that time. Without LoadTimeout, Get keeps waiting for
// such a Load. The Loader then keeps the locks for 3 s after the end of the context, and stores the values if they
// arrive in that time. After 10 s, that Load stops counting for MaxLoads.
//
// If other processes keep a key locked, Get waits for LoadTimeout plus 3 s, and then treats the key as if its shard had
// failed. Without LoadTimeout, Get waits until the lock is gone or its context ends.
//
// # Failed deletions
//
// They are repeated with pauses of 500 ms, plus 500 ms for every 10,000 keys. A load that is still running stores no value
// for such a key, and GetOrLoad loads it without a lock. Invalidate still works in the first 3 s of Client.Drain.
package loader

import (
	"container/list"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/routing"
)

// A Client sends commands to the cluster.
type Client interface {
	batch.Executor
	Get(ctx context.Context, key string) *redis.StringCmd

	// Hold makes a graceful shutdown wait until `release` is called. During that shutdown, the client still sends
	// commands that use the returned context.
	Hold(ctx context.Context) (held context.Context, release func(), err error)
}

// Options configure a Cache. The zero value has the behaviour of GetOrLoad.
type Options struct {
	// Name selects the counters. Caches with the same name share them.
	Name string
	// Wait limits each round trip to the cluster. With 0, only the client's usual limits apply, no key of a failed
	// shard is loaded without the cache, and neither a failed store nor a mistake is reported.
	Wait time.Duration
	// LoadTimeout gives each load its own goroutine and this timeout. With 0, a load runs on the goroutine and with the
	// context of a call.
	LoadTimeout time.Duration
	// MaxLoads is the number of loads that may run at once. With 0, there is no limit.
	MaxLoads int
	// MaxUncached is the number of loads that may run at once for keys whose shard has failed. With 0, these keys fail.
	MaxUncached int
	// KnowsAbsent makes the mark of an absent row an answer. Otherwise the key is loaded again.
	KnowsAbsent bool
	// Logger gets the mistakes, and the errors of queries that no caller gets. With nil, the default logger gets them.
	Logger *slog.Logger
}

// A Query reads the rows for the keys at the given positions of a call. It returns one Row for each position. With
// Options.LoadTimeout, it may run after the call has returned.
type Query func(ctx context.Context, positions []int) ([]Row, error)

// A Source has the Query of a call.
type Source interface {
	// Keep must replace the keys of the call at these positions with copies, if they are the memory of a user. Other calls and the
	// work in the background use them after Get has returned. Keep runs on the goroutine of the caller, before Query.
	Keep(positions []int)
	Query(ctx context.Context, positions []int) ([]Row, error)
}

// Keep does nothing, so a Query is a Source for keys that are already copies.
func (Query) Keep([]int) {}

// Query calls q.
func (q Query) Query(ctx context.Context, positions []int) ([]Row, error) { return q(ctx, positions) }

// A Row is what the source has for one key.
type Row struct {
	Value string
	Found bool
	// TTL is how long the value or the absence is cached. With 0 it is not cached. A value may also have NoExpiry.
	TTL time.Duration
	Err error

	// Unencoded replaces Value if the codec has refused the row, and Refusal says why. Only the call of the query gets it.
	Unencoded any
	Refusal   error
}

// NoExpiry is the TTL of a value that never expires.
const NoExpiry time.Duration = -1

// A Result is the answer for one key.
type Result struct {
	Value    string
	Found    bool
	Hit      bool  // the cache had the answer, and the call waited for no load of this key
	Err      error // there is no answer
	CacheErr error // why the key was loaded without the cache, or was not stored

	Unencoded any // see Row.Unencoded

	loaded bool // the answer comes from a query of this Cache
}

// A Decode takes the value for a position of a call. If isLoaded is true, the value comes from a query of this Cache, so
// another query would not give a better one.
type Decode func(position int, value string, isLoaded bool) error

// A Cache reads keys, and loads those that are missing. It is safe for concurrent use.
type Cache struct {
	client     Client
	background batch.Executor // for commands that are not sent by the goroutine of a caller
	group      *Group
	opts       Options
	counters   *counters

	// clock orders events. A call reads it when it begins, and whoever reads or confirms a row advances it first.
	clock    atomic.Uint64
	logged   sync.Map // for each message, when it was last logged
	refusals sync.Map // the texts of Row.Refusal that were logged

	// mu guards the fields below, all flights, and the calls that wait in them. No I/O and no code of the user runs
	// under it. Release it with the method unlock.
	mu      sync.Mutex
	flights map[flightKey]*flight
	queue   queue
	touched []*call // calls whose flights have changed since mu was locked

	unencodable map[string]error // Row.Refusal by key
}

// New returns a Cache. The group must be that of the client.
func New(client Client, group *Group, opts Options) *Cache {
	named, _ := group.counters.LoadOrStore(opts.Name, new(counters))
	c := &Cache{
		client: client, group: group, opts: opts, counters: named.(*counters),
		flights: make(map[flightKey]*flight), queue: queue{running: make(map[flightKey][]*flight)},
		unencodable: make(map[string]error),
	}
	c.background = newBackgroundClient(client, c)
	return c
}

// Get returns a result for each key. It passes each value to `decode`, on the goroutine of the caller. If that rejects
// a cached value, Get loads the key again. The keys for which `shared` is true stand for no key in Redis: they are only loaded.
//
// A Refresher needs the second result.
func (c *Cache) Get(ctx context.Context, keys []string, shared []bool, source Source, decode Decode) ([]Result, Hits) {
	followed, aliases := c.followKeys(ctx)
	call, all := c.newCall(ctx, keys, source, aliases)
	cached, uncached := all, []int(nil)
	if shared != nil {
		c.warn("different IDs have the same key, and are loaded without the cache")
		cached = nil
		for i := range keys {
			if shared[i] {
				call.results[i], uncached = Result{CacheErr: errSharedKey}, append(uncached, i)
			} else {
				cached = append(cached, i)
			}
		}
	}
	missing := call.read(followed, cached)
	call.fill(ctx, append(missing, uncached...))
	if bad := call.decode(all, decode); len(bad) > 0 {
		c.counters.undecodable.Add(int64(len(bad)))
		c.warn("a cached value cannot be decoded or lacks a field, and is loaded again")
		call.fill(ctx, call.discard(ctx, bad))

		// Another release may have been quicker, and have stored its own format again. Do not compete with it.
		bad = call.decode(bad, decode)
		for _, i := range bad {
			call.results[i] = Result{CacheErr: errOtherFormat}
		}
		call.fill(ctx, bad)
		call.decode(bad, decode)
	}
	return call.count(), Hits{call.results, aliases}
}

// GetOne is like Get for one key, but its hits cost no more than a GET. It ignores Options.Wait for that GET, and never
// loads the key if the GET fails. The value never expires if ttl is 0.
func (c *Cache) GetOne(ctx context.Context, key string, ttl time.Duration, load func(context.Context) (string, error)) (string, error) {
	outdated := c.group.deletions.has(key)
	followed, aliases := c.followKeys(ctx)
	value, err := c.client.Get(followed, key).Result()
	switch {
	case err == nil && !outdated:
		c.counters.hits.Add(1)
		return value, nil
	case err != nil && err != redis.Nil && !errtext.WrongType(replyText(err)): // a lock or a mark is a hash, which GET refuses
		c.counters.misses.Add(1)
		return "", err
	case ttl == 0:
		ttl = NoExpiry
	}
	// Other calls and the work in the background use the key and the value after this call has returned.
	call, all := c.newCall(ctx, []string{strings.Clone(key)}, Query(func(ctx context.Context, _ []int) ([]Row, error) {
		value, err := load(ctx)
		return []Row{{Value: strings.Clone(value), Found: true, TTL: ttl}}, err
	}), aliases)
	if outdated {
		call.results[0] = Result{CacheErr: errNotDeleted}
	}
	call.fill(ctx, all)
	result := call.count()[0]
	return result.Value, result.Err
}

// A call is the state of one Get. Its methods name keys by their positions in `keys`.
type call struct {
	*Cache
	keys    []string
	source  Source
	aliases *aliases
	began   uint64        // the Cache's clock when the call began
	maxWait time.Duration // upper limit for each round trip, from the caller's deadline; 0 if there is none

	// While the call waits in flights, Cache.mu guards the fields below.
	results   []Result
	waits     []*wait
	wake      chan struct{}
	isTouched bool
	load      *load // the load that the call must start, or that runs on its goroutine

	since, deadline time.Time     // of the wait; the deadline may be zero
	setbacks        int           // failed loads of other calls that this call has waited for
	place           *list.Element // in the queue, or nil
	onlyUncached    bool          // the call is in the queue only for keys whose shard has failed
}

// newCall returns a call, and the positions of all its keys.
func (c *Cache) newCall(ctx context.Context, keys []string, source Source, aliases *aliases) (*call, []int) {
	call := &call{Cache: c, keys: keys, results: make([]Result, len(keys)), source: source, aliases: aliases, began: c.clock.Load()}
	if deadline, ok := ctx.Deadline(); ok && c.opts.MaxUncached > 0 {
		call.maxWait = time.Until(deadline) / 2 // the other half is for the load
	}
	all := make([]int, len(keys))
	for i := range all {
		all[i], call.results[i].Hit = i, true // until the call sees a load or a failure of this key
	}
	return call, all
}

// read reads keys from the cache. It returns the positions that have neither a value nor an error.
func (c *call) read(ctx context.Context, at []int) (missing []int) {
	at, outdated := c.group.deletions.split(c.keys, at)
	missing = c.bypassAll(ctx, outdated, errNotDeleted)
	keys := make([]string, len(at))
	for n, i := range at {
		keys[n] = c.keys[i]
	}
	if c.aliases != nil {
		for _, i := range missing { // these are read only for their aliases
			keys = append(keys, c.keys[i])
		}
	}
	if len(keys) == 0 {
		return missing
	}
	limited, cancel := c.limit(ctx, len(keys))
	defer cancel()
	// The values of batch.MGet would share memory. The arguments are valid, and each key has its own error.
	values, _ := batch.MGetAs(limited, c.client, batch.StringCodec{}, keys)
	for n, i := range at {
		value, found := values.At(n)
		switch err := values.Err(n); {
		case found:
			c.results[i].Value, c.results[i].Found = value, true
		case err == nil, errtext.WrongType(replyText(err)), redis.HasErrorPrefix(err, "TRYAGAIN"):
			// An MGET within one slot is refused while the slot migrates. The script for the lock reads each key alone.
			missing = append(missing, i)
		default:
			c.noteMistake(err)
			missing = append(missing, c.bypassAll(ctx, at[n:n+1], err)...)
		}
	}
	return missing
}

// decode passes the values to the caller's function. It returns the positions of the cached values that this rejects.
// A loaded value that it rejects is an error.
func (c *call) decode(at []int, decode Decode) (bad []int) {
	for _, i := range at {
		r := &c.results[i]
		if !r.Found || r.Unencoded != nil {
			continue
		}
		switch err := decode(i, r.Value, r.loaded); {
		case err != nil && r.loaded:
			*r = Result{Err: fmt.Errorf("decode value: %w", err), CacheErr: r.CacheErr}
		case err != nil:
			bad = append(bad, i)
		}
	}
	return bad
}

// count adds the results to the counters, and returns them.
func (c *call) count() []Result {
	hits := 0
	for i := range c.results {
		if c.results[i].Hit {
			hits++
		}
	}
	c.counters.hits.Add(int64(hits))
	c.counters.misses.Add(int64(len(c.keys) - hits))
	return c.results
}

// patience returns how long a round trip for n keys may take, or 0 if there is no limit. It grows with n, so that a
// large call does not take healthy shards for slow ones.
func (c *call) patience(n int) time.Duration {
	d := c.opts.Wait * time.Duration(1+n/1000)
	if c.maxWait > 0 {
		return min(d, c.maxWait)
	}
	return d
}

// limit returns the context for one round trip with n keys.
func (c *call) limit(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	d := c.patience(n)
	if d <= 0 {
		return ctx, func() {}
	}
	// A node that is known to be unavailable gets less time, because each call would spend it throughout the outage.
	// The timeout is a fair one, so that a busy process does not turn its hits into queries.
	fair, cancel := await.FairTimeout(routing.WithMaxWait(ctx, d/5), d)
	return steadyContext{fair, ctx}, cancel
}

// A steadyContext ends with a fair timeout, but reports the deadline of the parent. The deadline of a fair timeout moves,
// which package context forbids, and the user's hooks get this context.
type steadyContext struct {
	context.Context
	parent context.Context
}

func (s steadyContext) Deadline() (time.Time, bool) { return s.parent.Deadline() }
