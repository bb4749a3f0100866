package conn

import (
	"bytes"
	"math"
	"slices"
	"sync"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// replies stores the replies to one batch as the node sent them. Small replies share
// chunks of memory, so that most need no allocation.
type replies struct {
	complete [][]byte

	// largest and announced take the size of a reply from its length header, even if not all bytes have
	// arrived yet. They ignore replies without memory of their own.
	largest   int // size of the largest reply
	announced int // size of the incomplete reply; keeps its value after dropPartial

	// A batch with only one request uses these fields, so that a tiny reply needs no allocation.
	isTiny    bool // addTiny has stored the reply, so reset need not look at the other fields
	recycling Recycling
	single    [1][]byte
	tinyBuf   [maxTiny]byte

	partial   []byte   // the bytes of the incomplete reply, or its last block
	blocks    [][]byte // the earlier blocks of a long reply whose length is not announced
	inBlocks  int      // number of bytes in `blocks`
	begun     bool
	inChunk   bool   // the bytes in `partial` are stored in `chunk`
	ownMemory bool   // the bytes in `partial` have memory of their own
	chunk     []byte // free memory for the next small replies

	recycles bool     // `recycling` covers the incomplete reply
	spent    [][]byte // see RecycleAtReset
}

const (
	// maxChunk is the maximum size of a chunk, a buffer that several small replies share. If a caller keeps one of
	// these replies, the whole chunk stays in memory.
	maxChunk = 4 << 10

	// maxTiny is the size of tinyBuf. If a batch has only one request, a reply up to this size is stored there.
	maxTiny = 128

	// MinOwnMemory is the minimum size of a reply that does not share a chunk.
	MinOwnMemory = 1 << 10

	// These constants prevent a huge allocation if a reply has a wrong length header. If a header announces at most
	// maxTrusted bytes, the whole buffer is allocated immediately. A larger buffer grows in steps, and is at most
	// maxGrowth times as large as the data received so far.
	maxTrusted = 2 << 20
	maxGrowth  = 8

	// An array does not announce its length in bytes. Once it has firstBlock bytes, it continues in blocks,
	// which are joined at the end. A buffer that kept doubling would need up to four times the bytes that have arrived.
	firstBlock = 64 << 10
	spareSize  = 256 << 10 // of the blocks up to blockSize bytes, which are reused
	blockSize  = 4 << 20

	// maxKeptReplies limits the memory that Reset keeps: a reply list with a larger capacity is freed.
	maxKeptReplies = 4096
)

// add appends a piece to the next reply. The parameter n is the total number of expected replies. The parameter
// `missing` is the minimum number of bytes that the reply still lacks, or 0 if it is complete.
func (r *replies) add(piece []byte, missing, n int) {
	have := r.inBlocks + len(r.partial) + len(piece)
	missing = min(missing, math.MaxInt-have)
	size := have + missing
	own := needsOwnMemory(size, n)
	if r.recycling != RecycleNone && !r.begun {
		r.recycles = r.recycling.covers(resp.Kind(piece[0]))
	}
	switch {
	case own:
		r.largest, r.announced = max(r.largest, size), size
		if missing == 0 {
			r.announced = 0
		}
		if !r.begun && missing == 0 && !r.recycles {
			r.partial, r.ownMemory, piece = bytes.Clone(piece), true, nil // unlike make, this does not clear the memory first
		}
		r.makeRoom(len(piece), missing)
	case !r.begun:
		r.startSmall(size, n)
	}
	r.begun = true
	capacity := cap(r.partial)
	if own && len(piece) > 0 && &r.free()[0] == &piece[0] { // the piece was read directly into the reply
		r.partial = r.partial[:len(r.partial)+len(piece)]
	} else {
		r.partial = append(r.partial, piece...)
	}
	if cap(r.partial) != capacity {
		r.inChunk = false // the reply did not fit into the chunk, so append has moved it
	}
	if missing > 0 {
		return
	}
	if r.blocks != nil {
		r.joinBlocks()
	}
	if n <= 1 && r.complete == nil {
		r.complete = r.single[:0]
	}
	if cap(r.complete) < n {
		r.complete = append(make([][]byte, 0, n), r.complete...)
	}
	end := len(r.partial)
	if !r.recycles || !r.ownMemory { // Recycle needs the capacity
		r.partial = r.partial[:end:end]
	}
	r.complete = append(r.complete, r.partial)
	if r.inChunk {
		r.chunk = r.chunk[end:]
	}
	r.dropPartial()
}

// addTiny stores the only reply of a batch, which must have at most maxTiny bytes.
func (r *replies) addTiny(reply []byte) {
	if r.complete == nil {
		r.complete = r.single[:0]
	}
	n := copy(r.tinyBuf[:], reply)
	r.complete, r.isTiny = append(r.complete, r.tinyBuf[:n:n]), true
}

// addRun appends the replies of a run, with one copy for each chunk. The parameter n is the total number of expected replies.
func (r *replies) addRun(run *piece, n int) {
	complete, p, ends, begin := slices.Grow(r.complete, n-len(r.complete)), run.bytes, run.ends, run.begin
	for len(ends) > 0 {
		if size := ends[0] - begin; size > len(r.chunk) {
			r.chunk = make([]byte, min(len(p)+size*(n-len(complete)-len(ends)), maxChunk))
		}
		chunk, used := r.chunk, 0
		copy(chunk, p)
		for ; len(ends) > 0 && ends[0]-begin <= len(chunk); ends = ends[1:] {
			end := ends[0] - begin
			complete, used = append(complete, chunk[used:end:end]), end
		}
		r.chunk, p, begin = chunk[used:], p[used:], begin+used
	}
	r.complete = complete
}

// joinBlocks moves all bytes of the reply to r.partial.
func (r *replies) joinBlocks() {
	blocks := append(r.blocks, r.partial)
	if r.recycles {
		r.partial = r.allocate(r.inBlocks + len(r.partial))
		for _, b := range blocks {
			r.partial = append(r.partial, b...)
		}
	} else {
		r.partial = bytes.Join(blocks, nil) // unlike make, this does not clear the memory first
	}
	for i, b := range blocks {
		if i > 0 && cap(b) == spareSize {
			spareBlocks.Put((*[spareSize]byte)(b[:spareSize]))
		} else {
			r.discard(b)
		}
	}
}

// needsOwnMemory reports whether a reply of this size gets an allocation of its own, if its batch has n requests.
// The value of the command can then point into that memory, which saves a copy.
func needsOwnMemory(size, n int) bool { return size >= MinOwnMemory || (n <= 1 && size > maxTiny) }

// free returns the unused memory after the bytes of the incomplete reply.
func (r *replies) free() []byte { return r.partial[len(r.partial):cap(r.partial)] }

// startSmall chooses the buffer for a small reply of at least `size` bytes.
func (r *replies) startSmall(size, n int) {
	if n <= 1 {
		r.partial = r.tinyBuf[:0]
		return
	}
	if size > len(r.chunk) {
		r.chunk = make([]byte, min(size*(n-len(r.complete)), maxChunk))
	}
	r.partial, r.inChunk = r.chunk[:0], true
}

// makeRoom gives the incomplete reply memory of its own, with room for a piece of n bytes. At least `missing` bytes
// follow that piece.
func (r *replies) makeRoom(n, missing int) {
	have := len(r.partial) + n
	if r.ownMemory && have <= cap(r.partial) {
		return
	}
	if r.blocks != nil || (have > firstBlock && len(r.partial) > 0 && resp.Kind(r.partial[0]) != resp.Bulk) {
		r.blocks, r.inBlocks = append(r.blocks, r.partial), r.inBlocks+len(r.partial)
		r.partial, r.inChunk, r.ownMemory = r.newBlock(n), false, true
		return
	}
	// Choose the buffer size by dividing the expected size by maxGrowth as often as needed. For example, the buffer
	// for a 64 MiB reply grows from 1 to 8 to 64 MiB. This way the final buffer fits exactly, and the last step copies
	// only an eighth of the reply.
	size := have + missing
	for size > maxTrusted && size/maxGrowth >= have {
		size /= maxGrowth
	}
	size = max(size, 2*len(r.partial)) // an array may grow many times
	outgrown := r.partial
	r.partial, r.inChunk, r.ownMemory = append(r.allocate(size), outgrown...), false, true
	r.discard(outgrown)
}

// spareBlocks holds blocks of complete replies. Those of a dropped reply are not reused, because a read may still fill one.
var spareBlocks = sync.Pool{New: func() any { return new([spareSize]byte) }}

// newBlock returns an empty block with room for at least n bytes.
func (r *replies) newBlock(n int) []byte {
	if n <= spareSize && r.inBlocks < blockSize {
		return spareBlocks.Get().(*[spareSize]byte)[:0]
	}
	return r.allocate(max(n, blockSize))
}

// dropPartial drops the incomplete reply.
func (r *replies) dropPartial() {
	r.partial, r.blocks, r.inBlocks, r.begun, r.inChunk, r.ownMemory = nil, nil, 0, false, false, false
}

// reset drops all replies, and keeps the memory that can be reused.
func (r *replies) reset() {
	if !r.isTiny || r.recycling != RecycleNone || r.largest > 0 {
		r.dropAll()
	}
	r.complete, r.isTiny = r.complete[:0], false
}

func (r *replies) dropAll() {
	for _, reply := range r.spent {
		Recycle(reply)
	}
	r.spent, r.recycling, r.recycles = nil, RecycleNone, false
	clear(r.complete)
	if cap(r.complete) > maxKeptReplies {
		r.complete = nil
	}
	r.chunk, r.largest, r.announced = nil, 0, 0
	r.dropPartial()
}
