package cache

import "sync/atomic"

const (
	// A reply is cached only if it is no larger than 1/largestShare of the cache's memory limit.
	largestShare = 8

	// maxUses caps the hit counter of an entry. Each eviction pass decrements the counter, so an entry survives at
	// most maxUses passes after its last hit.
	maxUses = 3
)

// A budget tracks the usage of a resource (bytes or entries) against a limit.
type budget struct{ used, limit atomic.Int64 }

// take adds n to b.used. If that would exceed the limit, it changes nothing and returns false.
func (b *budget) take(n int64) bool {
	for {
		used := b.used.Load()
		if used+n > b.limit.Load() {
			return false
		}
		if b.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

func (b *budget) isExceeded() bool { return b.used.Load() > b.limit.Load() }

// isNearlyUsed reports whether little room would be left if the usage changed by n.
func (b *budget) isNearlyUsed(n int64) bool {
	limit := b.limit.Load()
	return b.used.Load()+n >= limit-limit/16
}

// setLimits sets the limits for a cluster with the given number of masters.
func (s *Store) setLimits(masters int) {
	factor := int64(1)
	if s.opts.PerMaster {
		factor = int64(max(1, masters))
	}
	s.bytes.limit.Store(factor * min(limit(s.opts.MaxBytes, 64<<20), unlimited/factor))
	s.entries.limit.Store(factor * min(limit(int64(s.opts.MaxEntries), unlimited), unlimited/factor))
}

// charge adds a new entry of the given size to the cache's usage, and evicts other entries to make room. It returns
// false if the entry does not fit.
func (s *Store) charge(size int64) bool {
	for !s.entries.take(1) {
		if !s.evict() {
			return false
		}
	}
	for !s.bytes.take(size) {
		if size > s.bytes.limit.Load() || !s.freeBytes() {
			s.entries.used.Add(-1)
			return false
		}
	}
	return true
}

// refund subtracts an entry of the given size from the cache's usage.
func (s *Store) refund(size int64) {
	s.entries.used.Add(-1)
	s.bytes.used.Add(-size)
}

// trim evicts entries after the limits have become lower.
func (s *Store) trim() {
	for s.entries.isExceeded() && s.evict() {
	}
	for s.bytes.isExceeded() && s.freeBytes() {
	}
}

// freeBytes frees some memory, or returns false if it finds none. It evicts an entry only if no decoded reply is left.
func (s *Store) freeBytes() bool { return s.dropSomeDecoded() || s.evict() }

// A position is the cursor of the eviction scan. It names a shard, and a cell in that shard's hash table byRead. The
// scan visits the cells in shuffled order, so the field `cell` is the number of cells that it has already visited in
// this shard. The method table.scattered takes this number and returns the entry in the next cell.
type position struct{ shard, cell int }

// evict removes one entry, or returns false if it finds none to remove. It uses the CLOCK algorithm. A cursor
// (s.hand) cycles through all entries and decrements their hit counters. An entry is removed if its counter is
// already 0.
func (s *Store) evict() bool {
	s.evicting.Lock()
	defer s.evicting.Unlock()
	for range (maxUses + 2) * len(s.shards) {
		if s.evictFrom(&s.shards[s.hand.shard]) {
			return true
		}
		s.hand = position{shard: (s.hand.shard + 1) % len(s.shards)}
	}
	return false
}

// evictFrom continues the eviction scan in the shard sh, until the scan has removed one entry. It returns false if the
// scan reaches the end of the shard without removing an entry.
func (s *Store) evictFrom(sh *shard) (found bool) {
	sh.mu.Lock()
	defer sh.unlock()
	for t := sh.byRead.Load(); !found && s.hand.cell < len(t.entries); s.hand.cell++ {
		e := t.scattered(s.hand.cell)
		if e == nil {
			continue
		}
		if uses := e.uses.Load(); uses > 0 {
			e.uses.Store(uses - 1)
		} else if found = e.isStored(); found {
			s.evicted.Add(1)
			s.remove(sh, e)
		}
	}
	return found
}

// noteUse increments the entry's hit counter, up to maxUses. Once the counter is at maxUses, noteUse only reads it. If
// every hit wrote to a popular entry, the CPUs would compete for that entry's CPU cache line.
func (e *entry) noteUse() {
	if uses := e.uses.Load(); uses < maxUses {
		e.uses.Store(uses + 1)
	}
}
