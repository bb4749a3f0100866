package cache

import (
	"math/bits"
	"sync/atomic"
)

const (
	minCells = 8

	// tableBytes is the memory that a table needs for each entry. It assumes the worst case, in which the table is only
	// a quarter full.
	tableBytes = 4 * (4 + 8)
)

// A table is a hash table of entries, with linear probing. Writers need a lock, but readers do not. A Go map would
// need a lock for each hit, and would not shrink when entries are removed.
//
// The table stores each entry's hash next to the pointer to the entry. So a search or a resize can compare hashes
// without loading the entries from memory.
type table struct {
	hashes  []atomic.Uint32 // 0 marks a free cell; the length is a power of two
	entries []atomic.Pointer[entry]
}

func newTable(cells int) *table {
	return &table{hashes: make([]atomic.Uint32, cells), entries: make([]atomic.Pointer[entry], cells)}
}

func (t *table) mask() uint32 { return uint32(len(t.hashes) - 1) }

// find returns the first entry that has the given hash and satisfies the function `matches`. It returns nil if there
// is none.
//
// If the caller does not hold the lock, the result may be wrong in two ways. It may be an entry that was just removed.
// It may also be nil although the entry exists, because a writer is moving that entry.
func (t *table) find(hash uint32, matches func(*entry) bool) *entry {
	for i := hash; ; i++ {
		i &= t.mask()
		switch t.hashes[i].Load() {
		case 0:
			return nil
		case hash:
			if e := t.entries[i].Load(); e != nil && matches(e) {
				return e
			}
		}
	}
}

// add inserts e. The hash must not be 0.
func (t *table) add(hash uint32, e *entry) {
	i := hash & t.mask()
	for t.hashes[i].Load() != 0 {
		i = (i + 1) & t.mask()
	}
	t.set(i, hash, e)
}

func (t *table) set(cell, hash uint32, e *entry) {
	t.entries[cell].Store(e)
	t.hashes[cell].Store(hash)
}

// remove removes e, which must be in the table. A search stops at the first free cell, so the gap that e leaves could
// hide the entries after it. Such entries are moved back to close the gap.
func (t *table) remove(hash uint32, e *entry) {
	mask := t.mask()
	gap := hash & mask
	for t.entries[gap].Load() != e {
		gap = (gap + 1) & mask
	}
	for i := (gap + 1) & mask; t.hashes[i].Load() != 0; i = (i + 1) & mask {
		if h := t.hashes[i].Load(); (i-h)&mask >= (i-gap)&mask { // move this entry into the gap: a search for h starts at or before the gap, and would stop at the free cell
			t.set(gap, h, t.entries[i].Load())
			gap = i
		}
	}
	t.set(gap, 0, nil)
}

// all yields each entry. The loop body may remove the current entry. If it does, other entries may be yielded twice.
func (t *table) all(yield func(*entry) bool) {
	for i := 0; i < len(t.entries); {
		e := t.entries[i].Load()
		if e != nil && !yield(e) {
			return
		}
		if t.entries[i].Load() == e {
			i++
		}
	}
}

// scattered returns the entry in the nth cell, or nil. It counts the cells in a fixed, shuffled order.
//
// Eviction uses this order to free cells evenly across the table. Evicting from the first cell to the last would empty
// one part of the table and leave the other part crowded. Searches in the crowded part would be slow.
func (t *table) scattered(n int) *entry {
	const goldenRatio = 0x9e3779b9                               // 0.618 * (1<<32)
	stride := uint32(uint64(len(t.entries))*goldenRatio>>32) | 1 // an odd stride visits every index of t.entries
	return t.entries[uint32(n)*stride&t.mask()].Load()
}

// suits reports whether the table has the right size for n entries.
func (t *table) suits(n int) bool {
	quarter := len(t.hashes) / 4
	return n <= 3*quarter && (n >= quarter || len(t.hashes) == minCells)
}

// resized returns a copy of t that has the right size for its n entries.
func (t *table) resized(n int) *table {
	to := newTable(max(minCells, 1<<bits.Len(uint(n+n/2))))
	for i := range t.hashes {
		if hash := t.hashes[i].Load(); hash != 0 {
			to.add(hash, t.entries[i].Load())
		}
	}
	return to
}
