package node

import (
	"sync"
	"sync/atomic"
	"time"
)

// SmallReads remembers the hashes of reads that have recently had a small reply. Such reads may share a connection with
// writes, which saves system calls. The zero value is ready for use. SmallReads is safe for concurrent use.
type SmallReads struct {
	table      atomic.Pointer[smallTable] // nil while nothing is remembered; written under mu
	distrusted atomic.Bool                // true for the duration distrustFor after a call of the method Distrust; written under mu

	mu     sync.Mutex
	expiry *time.Timer // clears the fields `table` and `distrusted` when it fires
}

// A smallTable is a hash table of reads. Each element holds four 16-bit fingerprints, each taken from the hash of one
// read. A new fingerprint replaces the oldest one in its element.
type smallTable [1 << 15]atomic.Uint64

const (
	// smallFor limits how long SmallReads remembers that a read had a small reply. The limit is needed because values
	// may grow.
	smallFor = time.Minute

	// distrustFor is how long SmallReads stays disabled after a call to Distrust.
	distrustFor = time.Hour
)

func (t *smallTable) find(hash uint64) (set *atomic.Uint64, fingerprint uint16) {
	return &t[hash%uint64(len(t))], max(1, uint16(hash>>48))
}

// Has reports whether the read with this hash has recently had a small reply. The result may be a false positive. When
// the table is full, this happens in 1 of 16,384 cases.
func (s *SmallReads) Has(hash uint64) bool {
	t := s.table.Load()
	if t == nil {
		return false
	}
	set, f := t.find(hash)
	v := set.Load()
	return uint16(v) == f || uint16(v>>16) == f || uint16(v>>32) == f || uint16(v>>48) == f
}

// Add records that the read with the given hash got a small reply.
func (s *SmallReads) Add(hash uint64) {
	if s.table.Load() == nil && !s.distrusted.Load() {
		s.allocate()
	}
	if t := s.table.Load(); t != nil && !s.Has(hash) {
		set, f := t.find(hash)
		set.Store(set.Load()<<16 | uint64(f)) // may overwrite a concurrent Add; that only forgets one read, which is harmless
	}
}

func (s *SmallReads) allocate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table.Load() == nil && !s.distrusted.Load() {
		s.set(new(smallTable), smallFor)
	}
}

// Distrust makes the method Has return false for all reads, for the duration distrustFor.
//
// Distrust is called when the node has sent or received a huge value. On such a node, a read that had a small reply
// last time may get a huge reply next time.
func (s *SmallReads) Distrust() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set(nil, distrustFor)
}

// The method `set` stores t in s.table, and clears s.table after the duration d. If t is nil, SmallReads.Add does
// nothing until d has passed. The caller must hold s.mu.
func (s *SmallReads) set(t *smallTable, d time.Duration) {
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.table.Store(t)
	s.distrusted.Store(t == nil)
	s.expiry = time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.table.CompareAndSwap(t, nil) {
			s.distrusted.Store(false)
		}
	})
}
