package cache

import (
	"sync"
	"sync/atomic"
)

const shardBits = 6

// A shard is one partition of the cache. The hash of a key selects its shard. It has the size of a CPU cache line.
type shard struct {
	byRead *atomic.Pointer[table] // all entries of the shard, by key and command; points into Store.tables; lock mu to change the table

	mu sync.Mutex
	// byKey maps each key to a linked list of its cache entries. A key can have many entries: for example, there is
	// one for each field that was read with HGET. The entry for GET is not in the list, because the key alone is
	// enough to find that entry in byRead.
	byKey     *table
	lists     int   // number of linked lists in byKey
	linked    int   // number of entries in byRead, including reserved ones
	stored    int64 // number of entries that have been filled: see entry.isStored
	readTimes int64 // sum of readAt over the stored entries, in milliseconds
	decoded   int   // number of entries that have a decoded reply
}

func (sh *shard) init(byRead *atomic.Pointer[table]) {
	sh.byRead = byRead
	sh.byRead.Store(newTable(minCells))
	sh.byKey = newTable(minCells)
}

func (s *Store) shardOf(keyHash uint32) *shard { return &s.shards[keyHash>>(32-shardBits)] }

// tableOf returns the hash table that holds the entries of the key with this hash. The caller needs no lock.
func (s *Store) tableOf(keyHash uint32) *table { return s.tables[keyHash>>(32-shardBits)].Load() }

// find returns the entry with the name n, or nil. The caller must hold sh.mu. The same is true for all methods below.
func (sh *shard) find(n *name) *entry {
	return sh.byRead.Load().find(n.hash, func(e *entry) bool { return n.matches(e) })
}

// listOf returns the first entry in the key's linked list (see shard.byKey), or nil if the key has no list.
func (sh *shard) listOf(key string, keyHash uint32) *entry {
	return sh.byKey.find(keyHash, func(e *entry) bool { return e.key() == key })
}

// add inserts e into the shard's hash tables. It does not grow the tables; only sh.unlock does that. So the caller
// must call sh.unlock before it adds another entry.
func (sh *shard) add(e *entry) {
	sh.byRead.Load().add(e.hash, e)
	sh.linked++
	if e.isGet() {
		return
	}
	first := sh.listOf(e.key(), e.keyHash)
	if first == nil {
		sh.byKey.add(e.keyHash, e)
		sh.lists++
		return
	}
	e.keyPrev, e.keyNext, first.keyNext = first, first.keyNext, e
	if e.keyNext != nil {
		e.keyNext.keyPrev = e
	}
}

// unlink removes e from the hash tables sh.byRead and sh.byKey.
func (sh *shard) unlink(e *entry) {
	sh.byRead.Load().remove(e.hash, e)
	sh.linked--
	if e.isGet() {
		return
	}
	if e.keyNext != nil {
		e.keyNext.keyPrev = e.keyPrev
	}
	if e.keyPrev != nil {
		e.keyPrev.keyNext = e.keyNext
	} else {
		sh.byKey.remove(e.keyHash, e)
		if e.keyNext != nil {
			sh.byKey.add(e.keyHash, e.keyNext)
		} else {
			sh.lists--
		}
	}
	e.keyPrev, e.keyNext = nil, nil
}

// count adds a stored entry to the counters if sign is 1, and subtracts it if sign is -1.
func (sh *shard) count(e *entry, sign int64) {
	sh.stored += sign
	sh.readTimes += sign * e.readAt.Milliseconds()
	e.source.Load().entries.Add(sign)
}

// unlock resizes the hash tables if they are too full or too empty, and then unlocks the shard.
func (sh *shard) unlock() {
	if t := sh.byRead.Load(); !t.suits(sh.linked) {
		sh.byRead.Store(t.resized(sh.linked))
	}
	if !sh.byKey.suits(sh.lists) {
		sh.byKey = sh.byKey.resized(sh.lists)
	}
	sh.mu.Unlock()
}
