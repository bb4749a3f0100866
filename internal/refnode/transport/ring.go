package transport

import "math/bits"

// capacity is the buffer size for one direction of a connection: 256 KiB. When the buffer is full, Write
// blocks. The capacity must be a power of two.
const capacity = 256 << 10

// smallest is the initial size of a ring in bytes. It must be a power of two.
const smallest = 4 << 10

// A ring is a queue of bytes that can grow up to the constant `capacity`. The
// zero value is an empty ring.
type ring struct {
	data  []byte // the length is 0 or a power of two
	start int    // index of the oldest byte
	n     int    // number of bytes in the queue
}

// put appends as many bytes of p as possible. It returns the number of appended
// bytes.
func (r *ring) put(p []byte) int {
	p = p[:min(len(p), capacity-r.n)]
	if r.n+len(p) > len(r.data) {
		r.grow(r.n + len(p))
	}
	end := r.start + r.n
	if end >= len(r.data) {
		end -= len(r.data)
	}
	copied := copy(r.data[end:], p)
	copy(r.data, p[copied:])
	r.n += len(p)
	return len(p)
}

// take moves the oldest bytes to p. It returns the number of moved bytes.
func (r *ring) take(p []byte) int {
	p = p[:min(len(p), r.n)]
	copied := copy(p, r.data[r.start:])
	copy(p[copied:], r.data)
	r.skip(len(p))
	return len(p)
}

// skip removes the oldest n bytes. If the ring is then empty, it starts again at
// index 0, because the memory there is probably still in the CPU cache.
func (r *ring) skip(n int) {
	r.n -= n
	r.start = (r.start + n) & (len(r.data) - 1)
	if r.n == 0 {
		r.start = 0
	}
}

// grow enlarges the ring to hold n bytes. The caller must not ask for more than the constant `capacity`.
func (r *ring) grow(n int) {
	size := max(smallest, 1<<bits.Len(uint(n-1)))
	data := make([]byte, size)
	kept := r.n
	r.take(data[:kept])
	*r = ring{data: data, n: kept}
}
