package routing

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
)

// CacheOptions configure the client-side cache. The zero value caches all keys, with the default limits.
type CacheOptions struct {
	// MaxBytes limits the memory of the cache, including keys, replies and internal tables. A reply larger than
	// MaxBytes/8 is not cached. Defaults to 64 MiB. -1: no limit.
	MaxBytes int64

	// MaxEntries limits the number of cached replies. Default: no limit.
	MaxEntries int

	// PerMaster multiplies MaxBytes and MaxEntries by the number of masters. By default, the two limits are totals
	// for the whole client.
	PerMaster bool

	// MaxAge is the time after which a cached reply expires, even if no node has invalidated it. Defaults to one
	// minute. -1: no limit.
	MaxAge time.Duration

	// Prefixes restricts caching to keys that start with one of these strings. Default: all keys.
	Prefixes []string

	// Cacheable decides whether a read may be cached. Its arguments are the lower-case command name and a key. It is
	// called for each key that Prefixes allows, and must be fast and safe for concurrent use. Default: all reads.
	//
	// A context from redis.WithCache overrides Prefixes and Cacheable.
	Cacheable func(command, key string) bool
}

// CacheStats contains the counters of the client-side cache. An entry is the reply to one read of one key.
type CacheStats struct {
	Hits          int64 // reads that the cache answered; each key of an MGET counts
	Misses        int64 // cacheable reads that were sent to a node
	Invalidations int64 // entries removed because their key changed
	Evictions     int64 // entries removed because the cache was full
	Drops         int64 // entries removed because a connection closed, a slot moved or a node deleted all its keys
	Refusals      int64 // times a node rejected CLIENT TRACKING; reads from such a node are not cached
	// Entries is the current number of entries. An entry that is no longer valid can still be counted for a while: for
	// up to 1 s if it was dropped (see Drops), and for up to 10 s if it has expired.
	Entries int64
	Bytes   int64         // memory used by the current entries
	MeanAge time.Duration // average age of the current entries
}

// CacheRead describes a hit or a miss of the client-side cache. An MGET produces one CacheRead per slot.
type CacheRead struct {
	Op   string // lower-case name of the command
	Keys int    // number of keys
	Hit  bool
	Age  time.Duration // for a hit: time since the value was read from a node
}

// CacheChange describes an event in the cluster that affects the client-side cache.
type CacheChange struct {
	Cause CacheCause
	Addr  string // address of the node
	Bytes int64  // current value of CacheStats.Bytes
	Err   error  // the error that caused the change, if Cause is CacheDisconnected or CacheRefused
}

// CacheCause is the kind of a CacheChange.
type CacheCause string

const (
	CacheInvalidated  CacheCause = cache.Invalidated  // the node has reported a change of a cached key
	CacheFlushed      CacheCause = cache.Flushed      // the node has deleted all its keys
	CacheDisconnected CacheCause = cache.Disconnected // a connection has closed, so the entries fetched over it are dropped
	CacheMoved        CacheCause = cache.Moved        // slots of the node have a new master, so their entries are dropped
	CacheRefused      CacheCause = cache.Refused      // the node does not track keys, so its shard is read without the cache
)

// WithMaxAge returns a context that limits the age of cached replies to d. If a cached reply is too old, the client
// reads from the node and caches the new reply. CacheOptions.MaxAge still applies. If d is zero or negative, reads
// do not use the cache.
func WithMaxAge(ctx context.Context, d time.Duration) context.Context {
	return cache.WithMaxAge(ctx, d)
}

var errUnknownMarks = errors.New("the cache is off, because it cannot recognize redis.WithoutCache of this version of go-redis: update slotmesh")

// newCache returns a new client-side cache, or nil if opts.Cache is nil.
func newCache(opts *Options) *cache.Store {
	if opts.Cache == nil {
		return nil
	}
	trace := opts.Trace
	onChange := func(c cache.Change) {
		if trace != nil && trace.CacheChange != nil {
			trace.CacheChange(CacheChange{Cause: CacheCause(c.Cause), Addr: c.Addr, Bytes: c.Bytes, Err: c.Err})
		}
	}
	if !cache.ReadsMarks() {
		onChange(cache.Change{Cause: cache.Refused, Err: errUnknownMarks})
		return nil
	}
	return cache.New(cache.Options(*opts.Cache), onChange)
}

// A readCache answers the reads of a router from the store, sends the others through that router, and keeps the store
// current with what the router sends and receives.
type readCache struct {
	store  *cache.Store
	router *Router
}

// stats may be called on nil.
func (rc *readCache) stats() CacheStats {
	if rc == nil {
		return CacheStats{}
	}
	s := CacheStats(rc.store.Stats())
	s.Hits = rc.router.perCPU.Hits()
	s.Misses = rc.router.perCPU.Misses()
	return s
}

// noteRead counts a hit or a miss, and calls Trace.CacheRead.
func (rc *readCache) noteRead(read CacheRead) {
	if here := rc.router.perCPU.Current(); read.Hit {
		here.Hits.Add(int64(read.Keys))
	} else {
		here.Misses.Add(int64(read.Keys))
	}
	if rc.router.trace != nil && rc.router.trace.CacheRead != nil {
		rc.router.trace.CacheRead(read)
	}
}

func (rc *readCache) invalidate(slot int, cmds ...redis.Cmder) {
	if !rc.router.servers.Rules().Slots {
		slot = AnySlot // a script may then write to any key
	}
	for _, cmd := range cmds {
		rc.store.Wrote(cmd.Args(), slot)
	}
}

// update updates the cache after an exchange has finished or failed. If the exchange fetched replies for cache
// misses, update stores these replies. If the exchange contained writes, update removes the entries of the
// written keys.
func (rc *readCache) update(e *exchange) {
	switch all := e.round.(type) {
	case *missRound:
		if ticket, ok := e.wire.Tag.(*cache.Ticket); ok {
			ticket.Finish(rc.store, e.wire)
		}
	case *batchRound:
		if all.flags&FromReplica == 0 && e.err == nil {
			rc.store.WroteEncoded(e.wire.Request)
		}
	default:
		for _, i := range e.items {
			if to := all.route(i); to.op != nil && len(to.op.Tx) > 0 {
				rc.invalidate(to.slot, to.op.Tx...)
			} else {
				rc.invalidate(to.slot, to.command())
			}
		}
	}
}
