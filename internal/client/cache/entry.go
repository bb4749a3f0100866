package cache

import (
	"hash/maphash"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/slotmesh/slotmesh/hashtag"
)

// An entry is the cached reply to one read of one key. A stored reply is never modified, only replaced by a new entry,
// so readers need no lock.
type entry struct {
	// shard.mu guards these fields.
	keyNext, keyPrev *entry        // neighbours in the linked list of entries for the same key: see shard.byKey
	settled          chan struct{} // closed when the fetch has finished or failed; nil if no caller is waiting

	hash, keyHash uint32

	// A cache hit reads only the following fields. They are adjacent, so that few CPU cache lines must be loaded.
	idData  *byte         // with idLen instead of a string, which would move the entry to the next size class of the allocator
	state   atomic.Uint32 // written under shard.mu
	uses    atomic.Uint32 // recent hits, up to maxUses
	source  atomic.Pointer[source]
	readAt  time.Duration // when the entry was reserved, just before the read was sent; the age of the value is counted from here
	epoch   uint64        // value of the counter events.epoch just before the read was sent
	idLen   uint16
	keyLen  uint16
	slot    uint16
	inBatch bool // a batch has reserved the entry; it may be filled late, because the batch also waits for other nodes

	// The fields below are set before the field `state` changes from `reserved` to `ready` or `bypassed`.
	reply   []byte
	expires time.Duration

	decoded atomic.Pointer[decoded] // nil unless View.KeepDecoded has set it; written under shard.mu
}

// shortID is the maximum length in bytes of an id that is stored in the same allocation as its entry.
const shortID = 24

// newEntry returns an entry for the read that n identifies. The entry has no reply yet.
func newEntry(n *name) (e *entry) {
	var id []byte
	if size := len(n.key) + len(n.variant); size > shortID {
		e, id = new(entry), make([]byte, 0, size)
	} else {
		both := new(struct {
			entry
			text [shortID]byte
		})
		e, id = &both.entry, both.text[:0]
	}
	id = append(append(id, n.key...), n.variant...)
	e.idData, e.idLen, e.keyLen = unsafe.SliceData(id), uint16(len(id)), uint16(len(n.key))
	e.hash, e.keyHash, e.slot = n.hash, n.keyHash, hashtag.Slot(n.key)
	return e
}

// The states of an entry.
const (
	reserved uint32 = iota
	ready
	bypassed // the reply was too large to cache, or must not be served; later identical reads bypass the cache and are not tracked (CLIENT TRACKING)
	removed
)

// id returns the key, followed by the rest of the command: see appendVariant.
func (e *entry) id() string { return unsafe.String(e.idData, e.idLen) }

func (e *entry) key() string { return unsafe.String(e.idData, e.keyLen) }

// isGet reports whether e holds the reply to a GET. MGET uses the same entries.
func (e *entry) isGet() bool { return e.idLen == e.keyLen }

// isStored reports whether e has been filled and not removed. Only such entries count towards the size limits.
func (e *entry) isStored() bool {
	state := e.state.Load()
	return state == ready || state == bypassed
}

// size estimates the memory used by e, including the padding that the allocator adds to e and its id. It leaves out e.decoded.
func (e *entry) size() int64 {
	const padding, inRecentMisses = 24, 8
	size := int(unsafe.Sizeof(*e)) + int(e.idLen) + int(e.idLen)/8 + padding + cap(e.reply) + tableBytes + inRecentMisses
	if !e.isGet() {
		size += tableBytes
	}
	return int64(size)
}

// settle wakes the callers that wait for e. shard.mu must be locked.
func (e *entry) settle() {
	if e.settled != nil {
		close(e.settled)
		e.settled = nil
	}
}

// name identifies a cache entry.
type name struct {
	key           string
	variant       []byte // the command name and the arguments after the key; empty for GET
	hash, keyHash uint32
}

// hashOf returns the hash of a key. It is never 0, because 0 marks an unused position in the hash tables.
func (s *Store) hashOf(key string) uint32 { return max(1, uint32(maphash.Comparable(s.seed, key))) }

// nameOf is small enough to be inlined. Copying a name that was just filled stalls the processor for 5 % of a hit.
func (s *Store) nameOf(key string, variant []byte) name {
	hash, keyHash := s.hashesOf(key, variant)
	return name{key, variant, hash, keyHash}
}

// hashesOf returns name.hash and name.keyHash.
func (s *Store) hashesOf(key string, variant []byte) (hash, keyHash uint32) {
	keyHash = s.hashOf(key)
	if len(variant) == 0 {
		return keyHash, keyHash
	}
	return max(1, keyHash^uint32(maphash.Bytes(s.seed, variant))), keyHash
}

func (n *name) matches(e *entry) bool {
	return e.key() == n.key && e.id()[e.keyLen:] == string(n.variant)
}

// reserve inserts an empty entry with the name n, and returns it. The caller must fill this entry.
//
// `old` is the entry that the caller found under this name, or nil. The new entry replaces it. If another caller has
// inserted a different entry in the meantime, reserve changes nothing and returns nil.
func (s *Store) reserve(n *name, old *entry, now time.Duration, inBatch bool) *entry {
	e := newEntry(n)
	e.readAt, e.epoch, e.inBatch = now, s.events.epoch.Load(), inBatch
	sh := s.shardOf(n.keyHash)
	sh.mu.Lock()
	defer sh.unlock()
	if current := sh.find(n); current != nil {
		if current != old {
			return nil
		}
		e.uses.Store(old.uses.Load())
		s.remove(sh, old)
	}
	sh.add(e)
	return e
}

// fill stores a copy of reply in the reserved entry e. The caller must call Store.release afterwards.
//
// If e was invalidated after it was reserved, the reply is not cached. But callers that are already waiting for e
// still receive the reply. If reply is nil, e only sends later reads past the cache.
func (s *Store) fill(e *entry, reply []byte, expires time.Duration) {
	state := bypassed
	if reply != nil && int64(len(reply)) <= s.bytes.limit.Load()/largestShare {
		state, e.reply = ready, append([]byte(nil), reply...)
	}
	e.expires = expires
	if e.state.Load() != reserved || !s.charge(e.size()) {
		return
	}
	sh := s.shardOf(e.keyHash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if e.state.Load() != reserved {
		s.refund(e.size())
		return
	}
	sh.count(e, 1)
	e.state.Store(state)
	e.settle()
}

// release removes e if it was reserved but never filled, and wakes the callers that are waiting for it.
func (s *Store) release(e *entry) {
	if e.isStored() {
		return
	}
	sh := s.shardOf(e.keyHash)
	sh.mu.Lock()
	defer sh.unlock()
	e.settle()
	if e.state.Load() == reserved {
		s.remove(sh, e)
	}
}

// remove removes e from the cache shard sh. sh.mu must be locked.
func (s *Store) remove(sh *shard, e *entry) {
	if e.isStored() {
		sh.count(e, -1)
		s.refund(e.size())
		s.dropDecoded(sh, e)
		if s.isOrphan(e) {
			s.dropped.Add(1)
		}
	}
	e.state.Store(removed)
	sh.unlink(e)
}

// invalidate removes the entries of a key, and reports whether any of them held a reply. If `from` is not nil, only
// entries from that connection are removed.
func (s *Store) invalidate(key string, from *source) (found bool) {
	n := s.nameOf(key, nil)
	sh := s.shardOf(n.keyHash)
	sh.mu.Lock()
	defer sh.unlock()
	if e := sh.find(&n); e != nil {
		found = s.invalidateEntry(sh, e, from)
	}
	for e, next := sh.listOf(key, n.keyHash), (*entry)(nil); e != nil; e = next {
		next = e.keyNext
		found = s.invalidateEntry(sh, e, from) || found
	}
	return found
}

// invalidateEntry removes the entry e, and reports whether e had been filled. If `from` is not nil and e has a
// different source, it keeps e and returns false. sh.mu must be locked.
func (s *Store) invalidateEntry(sh *shard, e *entry, from *source) (found bool) {
	if from != nil && e.source.Load() != from {
		return false
	}
	if found = e.isStored(); found {
		s.invalidated.Add(1)
	}
	if e.uses.Load() > 0 {
		// This entry has had recent hits, so its next reply should be cached too. But a nearly full cache stores a
		// reply only on the second miss (see admits). Record a miss now, so that the next read counts as the second
		// miss.
		s.recent.add(e.hash)
	}
	s.remove(sh, e)
	return found
}
