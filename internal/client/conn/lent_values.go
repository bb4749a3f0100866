package conn

import (
	"bytes"
	"io"
	"sync"
)

// MinLent is a size in bytes. A value of at least this size should be passed to Transfer.Lend instead of being copied
// into the request.
const MinLent = 32 << 10

// A loan is a request whose large values are not copied. The application lends their memory to the connection (see
// Transfer.Lend), and the connection writes directly from that memory. go-redis needs no copy of a large value either.
//
// The application may change that memory as soon as its call returns. So before the call returns, Conn.Reclaim locks
// mu and takes the memory back. The writer follows two rules:
//   - It reads the memory only while it holds mu.
//   - It never blocks while it holds mu, because that would keep a cancelled call from returning.
type loan struct {
	valueBytes int // total size of the lent values
	cutAt      int // number of bytes of Transfer.Request that were already added to `parts`

	mu       sync.Mutex
	parts    [][]byte // the unwritten bytes: pieces of Transfer.Request, and the lent values between them
	fewParts [3][]byte
}

// Lend adds value to the request without copying it. The value is sent after the bytes that x.Request contains now. The
// caller must not change the value until it has called Conn.Reclaim.
func (x *Transfer) Lend(value []byte) {
	if x.loan == nil {
		x.loan = new(loan)
		x.loan.parts = x.loan.fewParts[:0]
	}
	l := x.loan
	l.parts = append(l.parts, x.Request[l.cutAt:], value)
	l.cutAt = len(x.Request)
	l.valueBytes += len(value)
}

// Size returns the size of all requests in bytes, including the lent values.
func (x *Transfer) Size() int {
	if x.loan == nil {
		return len(x.Request)
	}
	return len(x.Request) + x.loan.valueBytes
}

// lendAll returns all requests of x as a loan.
func (x *Transfer) lendAll() *loan {
	if x.loan == nil {
		x.loan = new(loan) // so that Reclaim takes x.Request back
	}
	x.loan.parts = append(x.loan.parts, x.Request[x.loan.cutAt:])
	return x.loan
}

// Reclaim makes the connection stop using the values that were passed to x.Lend. Call Reclaim after Wait has returned.
//
// At that time, the request may be only partly written, and the node still expects the rest. So Reclaim copies the
// unwritten bytes, and the connection writes the copy. A closed connection needs no copy.
func (c *Conn) Reclaim(x *Transfer) {
	l := x.loan
	if l == nil {
		return
	}
	c.mu.Lock()
	needed := c.closeErr == nil && !x.unsent
	c.mu.Unlock()

	l.mu.Lock()
	defer l.mu.Unlock()
	if needed && len(l.parts) > 0 {
		l.parts = [][]byte{bytes.Join(l.parts, nil)}
	} else {
		l.parts = nil
	}
	clear(l.fewParts[:])
}

// consume passes the unwritten bytes of the loan to the callback `take`, which must not block. It removes as many bytes
// as the callback has processed, and returns their number.
func (l *loan) consume(take func(parts [][]byte) (int, error)) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.parts) == 0 {
		return 0, ErrClosed // Conn.Reclaim has dropped the unwritten rest of the request
	}
	taken, err := take(l.parts)
	n := taken
	for len(l.parts) > 0 && n >= len(l.parts[0]) {
		n -= len(l.parts[0])
		l.parts = l.parts[1:]
	}
	if n > 0 {
		l.parts[0] = l.parts[0][n:]
	}
	return taken, err
}

var copyBuffers = sync.Pool{New: func() any { return new([maxPiece]byte) }}

// copyTo writes the next n bytes of the loan to w. n must not exceed maxPiece.
//
// copyTo first copies the bytes to a buffer, and then writes the buffer. It must not pass the lent memory to w.Write,
// because a blocked Write would keep Reclaim from taking that memory back.
func (l *loan) copyTo(w io.Writer, n int) (int, error) {
	buf := copyBuffers.Get().(*[maxPiece]byte)
	defer copyBuffers.Put(buf)
	_, err := l.consume(func(parts [][]byte) (copied int, _ error) {
		for i := 0; copied < n; i++ {
			copied += copy(buf[copied:n], parts[i])
		}
		return copied, nil
	})
	if err != nil {
		return 0, err
	}
	return w.Write(buf[:n])
}
