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

func (r *Router) cacheStats() CacheStats {
	if r.cache == nil {
		return CacheStats{}
	}
	s := CacheStats(r.cache.Stats())
	s.Hits = r.perCPU.Hits()
	s.Misses = r.perCPU.Misses()
	return s
}

// noteCacheRead counts a hit or a miss, and calls Trace.CacheRead.
func (r *Router) noteCacheRead(read CacheRead) {
	if here := r.perCPU.Current(); read.Hit {
		here.Hits.Add(int64(read.Keys))
	} else {
		here.Misses.Add(int64(read.Keys))
	}
	if r.trace != nil && r.trace.CacheRead != nil {
		r.trace.CacheRead(read)
	}
}

func (r *Router) invalidate(slot int, cmds ...redis.Cmder) {
	if !r.hasSlots() {
		slot = AnySlot // a script may then write to any key
	}
	for _, cmd := range cmds {
		r.cache.Wrote(cmd.Args(), slot)
	}
}

// updateCache updates the cache after an exchange has finished or failed. If the exchange fetched replies for cache
// misses, updateCache stores these replies. If the exchange contained writes, updateCache removes the entries of the
// written keys.
func (r *Router) updateCache(e *exchange) {
	switch all := e.round.(type) {
	case *missRound:
		if ticket, ok := e.wire.Tag.(*cache.Ticket); ok {
			ticket.Finish(r.cache, e.wire)
		}
	case *batchRound:
		if all.flags&FromReplica == 0 && e.err == nil {
			r.cache.WroteEncoded(e.wire.Request)
		}
	case *commandRound:
		for _, i := range e.items {
			r.invalidate(int(all.all[i].slot), all.all[i].cmd)
		}
	case *opRound:
		for _, i := range e.items {
			if op := (*all)[i]; len(op.Tx) > 0 {
				r.invalidate(op.Slot, op.Tx...)
			} else {
				r.invalidate(op.Slot, op.Cmd)
			}
		}
	}
}
