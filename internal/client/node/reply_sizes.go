package node

import (
	"sync/atomic"
	"time"
)

// A Size is the size class of a reply.
type Size uint8

const (
	Small Size = iota
	Large      // at least LargeBytes
	Huge       // at least HugeBytes
)

const (
	// LargeBytes is the minimum size of a Large request or reply. Sharing a connection saves system calls, but this
	// matters little for requests or replies of this size or more.
	LargeBytes = 32 << 10

	// HugeBytes is the minimum size of a Huge reply. At 100 Mbit/s, such a reply occupies the connection for 84 ms.
	// This is almost the time after which a reply counts as late (conn.LateAfter).
	HugeBytes = 1 << 20
)

// SizeOf classifies a reply of n bytes as Small, Large or Huge.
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

// ReplySizes remembers the requests whose last reply was Large or Huge. It identifies a request by its slot and hash, and
// may forget one when it notes another. One ReplySizes serves all nodes, so it stays right when slots move.
//
// The zero value is ready for use, and needs no memory before the first large reply. It is safe for concurrent use.
type ReplySizes struct{ table atomic.Pointer[sizeTable] }

type sizeTable struct {
	slots   [16384 / 32]atomic.Uint32 // one bit for each slot that has had a large reply
	entries [1 << 16]atomic.Uint32    // the fingerprint of a request, with its Size in the bits of sizeMask
}

const sizeMask = 3

func fingerprint(hash uint64) uint32 { return uint32(hash>>32) &^ sizeMask }

// Any reports whether any reply was large so far.
func (r *ReplySizes) Any() bool { return r.table.Load() != nil }

// InSlot reports whether any request for the slot has had a large reply. If it returns false, the caller can skip
// hashing the request and calling Last.
func (r *ReplySizes) InSlot(slot uint16) bool {
	t := r.table.Load()
	return t != nil && t.slots[slot/32].Load()&(1<<(slot%32)) != 0
}

// Last returns the size of the last reply to the request with the given hash, or Small if the size is not known.
func (r *ReplySizes) Last(hash uint64) Size {
	if t := r.table.Load(); t != nil {
		if entry := t.entries[uint16(hash)].Load(); entry&^sizeMask == fingerprint(hash) {
			return Size(entry & sizeMask)
		}
	}
	return Small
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
	t.entries[uint16(hash)].Store(fingerprint(hash) | uint32(size))
	t.slots[slot/32].Or(1 << (slot % 32))
}

// A Pace is the time that each large reply took in the last read that its deadline has cut off. It is safe for concurrent use.
type Pace struct{ last atomic.Pointer[notedPace] }

type notedPace struct {
	perReply time.Duration
	at       time.Time
}

// paceLasts is short, because a link that is still slow cuts off the next read, which notes the pace again.
const paceLasts = time.Second

// Set notes a pace. 0 forgets it.
func (p *Pace) Set(perReply time.Duration) { p.last.Store(&notedPace{perReply, time.Now()}) }

// Get returns the pace, or 0 if there is no recent one.
func (p *Pace) Get() time.Duration {
	if last := p.last.Load(); last != nil && time.Since(last.at) < paceLasts {
		return last.perReply
	}
	return 0
}
