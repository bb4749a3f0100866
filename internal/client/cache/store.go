// Package cache is the client-side cache: it stores replies, and decides whether a stored reply may still be used. A
// cache hit takes no lock.
//
// A key may change while its value is being read from the node. To avoid storing the outdated value, an entry is
// filled in three steps:
//
//  1. The caller reserves an empty entry, and then sends the read. If this client now writes the key, the entry is
//     removed.
//  2. When the node starts to reply, the entry remembers the connection. If an invalidation for the key now arrives
//     on that connection, the entry is removed. An invalidation that arrived before the reply is ignored, because
//     the reply already includes that change.
//  3. If the entry still exists, the caller stores the reply in it.
//
// A lost connection or a moved slot makes many entries invalid. These entries are not removed one by one. Instead, the
// cache sets a flag or a counter, and each lookup checks it. Store.Maintain frees their memory later.
//
// A read of many keys asks only for the slots in which a key is not cached. One call fills about 10,000 short keys, and
// skips a slot that has more. Callers that miss the same key wait for one shared read, for up to 500 ms or a quarter of
// their remaining time. Then they ask the node themselves.
//
// Reads that fill the cache have their own connections with CLIENT TRACKING ON. Large replies and stalled connections add
// further ones. No other read uses them, so a node tracks only the keys that the cache has asked for. OPTIN would do the same
// with one more command for each read, and BCAST would send every write under a prefix to every client. PTTL goes along
// with each such read, because asking later would make the second read wait for the node.
package cache

import (
	"context"
	"hash/maphash"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// These durations are promises to users: see docs/reference/reads.md.
const (
	// Lease protects against a connection that has silently stopped delivering invalidations. Entries may be used only
	// if their connection has answered a request that was sent less than Lease ago. The request may be a cached read
	// or a PING: see Link.KeepConfirmed.
	Lease = 2 * time.Second

	// MaxMissingAge limits how long the cache remembers that a key does not exist. If the key is created on the new node
	// of a moving slot, no node sends an invalidation to this client. So in a cluster, only Options.Missing serves such a reply.
	MaxMissingAge = 5 * time.Second

	// RefreshEvery is how often the slot map is reloaded while the cache has entries. Cache hits never reach a node,
	// so the client cannot rely on MOVED replies to learn that a slot has moved.
	RefreshEvery = 5 * time.Second

	// maxFillWait limits how long a caller waits while another caller reads the same key from the node. The time is
	// measured from the start of the other caller's read.
	maxFillWait = 500 * time.Millisecond
)

// Options configure a Store. routing.CacheOptions has the same fields, with documentation for users.
type Options struct {
	MaxBytes    int64
	MaxEntries  int
	PerMaster   bool
	MaxAge      time.Duration
	Prefixes    []string
	Cacheable   func(command, key string) bool
	Missing     bool
	ShareValues bool
}

// unlimited is the value of a limit that is switched off. It is well below MaxInt64, so that adding a few limits
// cannot overflow.
const unlimited = math.MaxInt64 / 4

// limit returns the value of an option: 0 selects the default, and a negative value means no limit.
func limit[T ~int64](value, byDefault T) T {
	switch {
	case value == 0:
		return byDefault
	case value < 0:
		return unlimited
	default:
		return min(value, unlimited)
	}
}

// A Store is the cache of one client. It is safe for concurrent use.
type Store struct {
	opts     Options
	onChange func(Change) // may be nil
	seed     maphash.Seed
	start    time.Time                             // all timestamps in this package are durations since start
	tables   [1 << shardBits]atomic.Pointer[table] // not stored in the shards, so that locking a shard does not slow down cache hits on other CPUs
	shards   [1 << shardBits]shard
	events   slotEvents

	noCluster atomic.Bool // the slot map is that of a server without cluster mode, so no slot moves

	bytes, entries budget
	decodedBytes   atomic.Int64 // the part of bytes.used that decoded replies take
	recent         recentMisses

	evicting sync.Mutex
	hand     position // where the next eviction begins; guarded by `evicting`

	hasGarbage                              atomic.Bool // a flush, disconnect or slot move has left invalid entries for sweep to remove
	invalidated, evicted, dropped, refusals atomic.Int64
}

// New returns an empty Store. The caller must run Maintain. onChange may be nil, and must not block.
func New(opts Options, onChange func(Change)) *Store {
	opts.MaxAge = limit(opts.MaxAge, time.Minute)
	opts.Prefixes = append([]string(nil), opts.Prefixes...)
	s := &Store{opts: opts, onChange: onChange, seed: maphash.MakeSeed(), start: time.Now()}
	for i := range s.shards {
		s.shards[i].init(&s.tables[i])
	}
	s.setLimits(1)
	return s
}

func (s *Store) now() time.Duration { return time.Since(s.start) }

const (
	maintainEvery = time.Second
	expireEvery   = 10 * time.Second
)

// Maintain periodically frees expired and invalid entries. It also calls the function `refresh` whenever the slot
// map should be reloaded (see RefreshEvery). When ctx ends, Maintain empties the cache and returns.
func (s *Store) Maintain(ctx context.Context, refresh func()) {
	ticker := time.NewTicker(maintainEvery)
	defer ticker.Stop()
	for elapsed := maintainEvery; ; elapsed += maintainEvery {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			s.sweep(math.MaxInt64)
			return
		}
		if s.hasGarbage.Swap(false) || elapsed%expireEvery == 0 {
			s.sweep(s.now())
			s.trim()
		}
		if elapsed%RefreshEvery == 0 && s.entries.used.Load() > 0 {
			refresh()
		}
	}
}

// sweep removes the entries that are expired or invalid at the time `now`.
func (s *Store) sweep(now time.Duration) {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for e := range sh.byRead.Load().all {
			if e.isStored() && (now >= e.expires || s.isOrphan(e)) {
				s.remove(sh, e)
			}
		}
		sh.unlock()
	}
}
