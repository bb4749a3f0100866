package cache

// A decoded is the reply of an entry as a Go value, such as the map of a hash. A hit can clone it several times faster than it
// can decode the reply.
//
// It takes several times the memory of the reply, so it only borrows room that no entry needs. It counts towards the memory limit,
// but it never keeps a reply out of the cache, and never causes an eviction. Without that limit it gets no room, because
// the user has then sized the cache by its entries.
type decoded struct {
	value any
	size  int64
}

// Decoded returns the value that KeepDecoded has stored for the reply of a hit, or nil. The caller must not modify it.
func (v *View) Decoded() any {
	if d := v.peeked.decoded.Load(); d != nil {
		return d.value
	}
	return nil
}

// HasRoomFor reports whether KeepDecoded is likely to store a value of that many bytes. It takes no lock.
func (v *View) HasRoomFor(size int64) bool {
	// The gap between "nearly used" and the limit keeps a full cache from storing and dropping the same values over and over.
	return v.store.opts.MaxBytes >= 0 && v.peeked.decoded.Load() == nil && !v.store.bytes.isNearlyUsed(size)
}

// KeepDecoded stores the decoded reply of a hit if there is room, and if the entry has none yet. The value takes at most `size`
// bytes, and nobody may modify it afterwards.
func (v *View) KeepDecoded(value any, size int64) {
	s, e := v.store, v.peeked
	sh := s.shardOf(e.keyHash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if e.state.Load() == ready && v.HasRoomFor(size) && s.bytes.take(size) {
		sh.decoded++
		s.decodedBytes.Add(size)
		e.decoded.Store(&decoded{value, size})
	}
}

// dropDecoded frees the decoded reply of e, if it has one. sh.mu must be locked.
func (s *Store) dropDecoded(sh *shard, e *entry) {
	if d := e.decoded.Load(); d != nil {
		e.decoded.Store(nil)
		sh.decoded--
		s.decodedBytes.Add(-d.size)
		s.bytes.used.Add(-d.size)
	}
}

// dropSomeDecoded frees the decoded replies of one shard. It returns false if no shard has any.
func (s *Store) dropSomeDecoded() (found bool) {
	for i := 0; i < len(s.shards) && !found && s.decodedBytes.Load() > 0; i++ {
		sh := &s.shards[i]
		sh.mu.Lock()
		found = sh.decoded > 0
		if found {
			for e := range sh.byRead.Load().all {
				s.dropDecoded(sh, e)
			}
		}
		sh.mu.Unlock()
	}
	return found
}
