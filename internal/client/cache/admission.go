package cache

import "sync/atomic"

// admits reports whether the reply to a read should be cached. While the cache has room, the answer is always yes.
//
// A nearly full cache stores a reply only when the same read misses for the second time within a short period. So a
// key that is read only once does not evict a popular key, and the server does not have to track it.
func (s *Store) admits(hash uint32) bool {
	if !s.bytes.isNearlyUsed(-s.decodedBytes.Load()) && !s.entries.isNearlyUsed(0) {
		return true
	}
	s.recent.resize(int(s.entries.used.Load()))
	return s.recent.add(hash)
}

// recentMisses is an approximate set of the reads that have recently missed the cache. A read is stored as a 16-bit
// fingerprint of its hash. Each uint64 in the table holds four fingerprints, and a new fingerprint replaces the oldest
// of these four.
//
// There is no lock, so one of two concurrent updates may be lost. This is harmless: the forgotten read only needs one
// more miss before it is cached.
type recentMisses struct {
	table atomic.Pointer[[]atomic.Uint64] // nil until the cache is nearly full for the first time
}

// resize adjusts the table to hold about n hashes. If it has to replace the table, the recorded hashes are lost.
func (r *recentMisses) resize(n int) {
	want := max(16, n/4)
	if t := r.table.Load(); t == nil || len(*t) > 2*want || len(*t) < want/2 {
		r.table.CompareAndSwap(t, new(make([]atomic.Uint64, want)))
	}
}

// add records a hash, and reports whether the hash was already recorded.
func (r *recentMisses) add(hash uint32) (known bool) {
	t := r.table.Load()
	if t == nil {
		return false
	}
	set, f := &(*t)[uint64(hash)*uint64(len(*t))>>32], max(1, uint16(hash))
	v := set.Load()
	if uint16(v) == f || uint16(v>>16) == f || uint16(v>>32) == f || uint16(v>>48) == f {
		return true
	}
	set.Store(v<<16 | uint64(f))
	return false
}
