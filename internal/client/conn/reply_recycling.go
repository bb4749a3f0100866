package conn

import (
	"math/bits"
	"sync"
	"unsafe"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A caller that copies its values elsewhere needs a reply only for a moment, so later replies can reuse that memory. The connection
// never reads into the application's memory instead: a Read that blocks would still use it after a cancelled call has returned.

// Recycling says which replies of a batch are stored in reused memory. They stay valid like any other, until the caller gives
// them to [Recycle]. But their memory can be a quarter larger, so they do not suit a caller that keeps them.
type Recycling uint8

const (
	RecycleNone   Recycling = iota
	RecycleArrays           // all replies but single strings
	RecycleAll
)

func (r Recycling) covers(kind resp.Kind) bool {
	return r == RecycleAll || (r == RecycleArrays && kind != resp.Bulk)
}

// SetRecycling applies until Reset. Call it before Submit.
func (x *RequestBatch) SetRecycling(r Recycling) { x.replies.recycling = r }

// RecycleAtReset makes Reset give reply i to [Recycle].
func (x *RequestBatch) RecycleAtReset(i int) { x.replies.spent = append(x.replies.spent, x.Reply(i)) }

// Recycle lets other replies overwrite a reply. Call it at most once, and only if nothing points into the reply any more.
func Recycle(reply []byte) {
	if len(reply) >= MinOwnMemory && cap(reply) <= maxRecycled {
		spareReplies[classOf(cap(reply))].Put(unsafe.SliceData(reply))
	}
}

// maxRecycled is the size of the largest buffer that is reused.
const maxRecycled = 1 << maxRecycledBits

const maxRecycledBits, classesPerDoubling = 25, 4

// spareReplies[c] has pointers to at least sizeOfClass(c) bytes. Storing a slice would allocate.
var spareReplies [maxRecycledBits*classesPerDoubling + 1]sync.Pool

// classOf returns the largest class that has at most `size` bytes.
func classOf(size int) int {
	doublings := bits.Len(uint(size)) - 1
	return doublings*classesPerDoubling + (size-1<<doublings)/(1<<doublings/classesPerDoubling)
}

func sizeOfClass(class int) int {
	step := 1 << (class / classesPerDoubling) / classesPerDoubling
	return (classesPerDoubling + class%classesPerDoubling) * step
}

// allocate returns an empty buffer with room for `size` bytes of the incomplete reply.
func (r *replies) allocate(size int) []byte {
	if !r.recycles || size < MinOwnMemory || size > maxRecycled {
		return make([]byte, 0, size)
	}
	class := classOf(size-1) + 1
	if spare, ok := spareReplies[class].Get().(*byte); ok {
		return unsafe.Slice(spare, sizeOfClass(class))[:0]
	}
	return make([]byte, 0, sizeOfClass(class))
}

// discard takes a buffer that the incomplete reply has outgrown.
func (r *replies) discard(outgrown []byte) {
	if r.recycles {
		Recycle(outgrown)
	}
}
