package node

import "sync/atomic"

// A Size is the size class of a reply.
type Size uint8

const (
	Small Size = iota
	Large      // at least LargeBytes
	Huge       // at least HugeBytes
)

const (
	// LargeBytes is the minimum size of a Large request or reply. Sharing a connection saves system calls, but from
	// this size on, the saving is small.
	LargeBytes = 32 << 10

	// HugeBytes is the minimum size of a Huge reply. At 100 Mbit/s, such a reply occupies the connection for 84 ms.
	// This is almost the time after which a reply counts as late (conn.LateAfter).
	HugeBytes = 1 << 20
)

// SizeOf returns the class of a reply of n bytes.
func SizeOf(n int) Size {
	switch {
	case n < LargeBytes:
		return Small
	case n < HugeBytes:
		return Large
	default:
		return Huge
	}
}

// ReplySizes remembers the requests whose last reply was Large or Huge. It identifies a request by its slot and
// hash.
//
// The entries are kept in a table that is allocated when the first large reply arrives. The table has a fixed size,
// so a new entry may replace an older one.
//
// The zero value is ready for use. ReplySizes is safe for concurrent use.
type ReplySizes struct{ table atomic.Pointer[sizeTable] }

type sizeTable struct {
	slots [16384 / 32]atomic.Uint32 // one bit for each slot that has had a large reply
	sets  [4096]sizeSet             // the low bits of a request's hash select the set
}

// A sizeSet is one bucket of a sizeTable. Each entry has two parts:
//   - upper 30 bits: the top of the request's hash
//   - lower 2 bits (sizeMask): the Size of the reply, or Small if the entry is unused
type sizeSet [4]atomic.Uint32

const sizeMask = 3

// Any reports whether any reply was large so far.
func (r *ReplySizes) Any() bool { return r.table.Load() != nil }

// InSlot reports whether any request for the slot has had a large reply. If it returns false, the caller can skip
// hashing the request and calling Last.
func (r *ReplySizes) InSlot(slot uint16) bool {
	t := r.table.Load()
	return t != nil && t.slots[slot/32].Load()&(1<<(slot%32)) != 0
}

// Last returns the size of the last reply to a request, or Small if it is not known.
func (r *ReplySizes) Last(hash uint64) Size {
	t := r.table.Load()
	if t == nil {
		return Small
	}
	_, size := t.find(hash)
	return size
}

// Note records the size of a reply.
func (r *ReplySizes) Note(slot uint16, hash uint64, size Size) {
	if r.Last(hash) == size {
		return
	}
	if !r.Any() {
		r.table.CompareAndSwap(nil, new(sizeTable))
	}
	t := r.table.Load()
	entry, _ := t.find(hash)
	entry.Store(uint32(hash>>32)&^sizeMask | uint32(size))
	t.slots[slot/32].Or(1 << (slot % 32))
}

// find looks up the request with the given hash. It returns the request's table entry, and the reply size in that
// entry.
//
// If the request is not in the table, the size is Small, and the entry is the place where the caller may insert the
// request.
func (t *sizeTable) find(hash uint64) (entry *atomic.Uint32, size Size) {
	set, high := &t.sets[hash%uint64(len(t.sets))], uint32(hash>>32)
	entry = &set[high%uint32(len(set))]
	for i := range set {
		switch v := set[i].Load(); {
		case Size(v&sizeMask) == Small:
			entry = &set[i]
		case v&^sizeMask == high&^sizeMask:
			return &set[i], Size(v & sizeMask)
		}
	}
	return entry, Small
}

// NoteReply records the size of a reply in p.Sizes. A Huge reply also disables p.SmallReads for a while.
func (p *Pool) NoteReply(slot uint16, hash uint64, size Size) {
	if p.Sizes.Note(slot, hash, size); size == Huge {
		p.SmallReads.Distrust()
	}
}
