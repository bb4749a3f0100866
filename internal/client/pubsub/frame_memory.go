package pubsub

import (
	"math/bits"
	"slices"
	"sync"
)

// go-redis copies each message out of its frame, so frames would double the garbage of a subscriber. The memory of large ones is
// used again instead.

const (
	// minPooled is the size of the smallest frame whose memory is used again. For a smaller one, the pool costs as much as it saves.
	minPooled = 256

	// classBits gives each doubling of the size eight classes. So a frame wastes at most an eighth, as in the allocator of Go.
	classBits = 3
)

// spareFrames holds a pool of *frame for each class of sizes.
var spareFrames [bits.UintSize << classBits]sync.Pool

// classOf returns the pool for a frame of the given size, and the capacity of its frames. The pool is nil if there is none.
func classOf(size int) (pool *sync.Pool, capacity int) {
	if size < minPooled || size > maxReserved {
		return nil, 0
	}
	shift := bits.Len(uint(size-1)) - 1 - classBits
	steps := (size - 1) >> shift
	return &spareFrames[shift<<classBits+steps%(1<<classBits)], (steps + 1) << shift
}

// grow is like slices.Grow, but prefers memory that was recycled.
func (f frame) grow(n int) frame {
	if n <= cap(f)-len(f) {
		return f
	}
	pool, capacity := classOf(len(f) + n)
	if pool == nil {
		return slices.Grow(f, n)
	}
	if spare, ok := pool.Get().(*frame); ok {
		return append(*spare, f...)
	}
	return append(make(frame, 0, capacity), f...)
}

// recycle offers the memory of f to later frames. Nobody may use f afterwards.
func (f frame) recycle() {
	if pool, capacity := classOf(cap(f)); pool != nil && capacity == cap(f) {
		pool.Put(new(f[:0]))
	}
}
