package transport

import (
	"io"
	"net"
	"os"
	"syscall"
)

// A stream is one direction of a connection in memory. It returns errors such as io.EOF
// directly; the connection wraps them.
type stream struct {
	monitor
	bytes ring

	// stalled is set when the ring becomes full. Write then waits until the ring is half empty, instead of waking up for
	// every byte that is read.
	stalled bool
	writing bool // a call of Write is in progress; other calls wait, so that their data is not mixed

	readBy, writeBy deadline

	readErr  error // error that Read returns when the ring is empty
	writeErr error // error that Write returns
}

// read waits for data and moves it to p.
func (s *stream) read(p []byte) (int, error) {
	s.Lock()
	defer s.Unlock()
	for {
		switch {
		case s.readErr == net.ErrClosed:
			return 0, s.readErr
		case len(p) == 0:
			return 0, nil
		case s.readBy.passed():
			return 0, os.ErrDeadlineExceeded
		case s.bytes.n > 0:
			return s.take(p), nil
		case s.readErr != nil:
			return 0, s.readErr
		}
		s.sleep(&s.readBy)
	}
}

func (s *stream) take(p []byte) int {
	n := s.bytes.take(p)
	if s.stalled && s.bytes.n <= capacity/2 {
		s.stalled = false
		s.changed.Broadcast()
	}
	return n
}

// write copies p into the ring. It returns when all bytes are in the ring. If it returns an error, n is the
// number of bytes that it has copied.
func (s *stream) write(p []byte) (n int, err error) {
	s.Lock()
	defer s.Unlock()
	for s.writing {
		if err := s.writable(); err != nil {
			return 0, err
		}
		s.sleep(&s.writeBy)
	}
	s.writing = true
	defer s.written()
	for {
		if err := s.writable(); err != nil {
			return n, err
		}
		if !s.stalled {
			n += s.bytes.put(p[n:])
			s.stalled = s.bytes.n == capacity
		}
		if n == len(p) {
			return n, nil
		}
		s.changed.Broadcast() // lets the reader start on the first part of p
		s.sleep(&s.writeBy)
	}
}

// writable returns nil if Write can continue. Otherwise it returns the error for Write.
func (s *stream) writable() error {
	if s.writeErr == nil && s.writeBy.passed() {
		return os.ErrDeadlineExceeded
	}
	return s.writeErr
}

// written is called at the end of a Write. It wakes the reader and the next Write.
func (s *stream) written() {
	s.writing = false
	s.changed.Broadcast()
}

// closeReader closes the reading end, so later Writes of the peer fail. They fail with ECONNRESET if `reset` is true
// or if there was unread data, as in TCP. The result reports whether there was unread data.
func (s *stream) closeReader(reset bool) (unread bool) {
	s.Lock()
	defer s.Unlock()
	unread = s.bytes.n > 0
	s.bytes = ring{}
	s.readErr = net.ErrClosed
	s.readBy.drop()
	if s.writeErr == nil {
		s.writeErr = syscall.EPIPE
		if reset || unread {
			s.writeErr = syscall.ECONNRESET
		}
	}
	s.changed.Broadcast()
	return unread
}

// closeWriter closes the writing end of the stream. Later Writes return the error given in `local`. The reader still
// gets the remaining data. After that data, the reader gets ECONNRESET if `reset` is true, and io.EOF otherwise.
func (s *stream) closeWriter(local error, reset bool) {
	s.Lock()
	defer s.Unlock()
	s.writeErr = local
	s.writeBy.drop()
	switch {
	case reset && (s.readErr == nil || s.readErr == io.EOF):
		s.readErr = syscall.ECONNRESET
	case s.readErr == nil:
		s.readErr = io.EOF
	}
	s.changed.Broadcast()
}
