package transport

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// A memoryConn is one end of a connection in memory.
type memoryConn struct {
	in, out       *stream
	local, remote *net.TCPAddr

	abort  atomic.Bool // set by SetLinger(0); if true, Close resets the connection
	closed atomic.Bool
}

// Pipe returns both ends of a connection between two addresses. The connection is not part of
// any Network.
func Pipe(from, to *net.TCPAddr) (client, server net.Conn) { return newMemoryConns(from, to) }

func newMemoryConns(a, b *net.TCPAddr) (*memoryConn, *memoryConn) {
	toA, toB := new(stream), new(stream)
	toA.init()
	toB.init()
	return &memoryConn{in: toA, out: toB, local: a, remote: b}, &memoryConn{in: toB, out: toA, local: b, remote: a}
}

func (c *memoryConn) LocalAddr() net.Addr  { return c.local }
func (c *memoryConn) RemoteAddr() net.Addr { return c.remote }

func (c *memoryConn) Read(p []byte) (int, error) {
	n, err := c.in.read(p)
	return n, opError(c, "read", err)
}

func (c *memoryConn) Write(p []byte) (int, error) {
	n, err := c.out.write(p)
	return n, opError(c, "write", err)
}

// Close closes both directions of the connection. The peer can read the remaining data, and
// then gets io.EOF. If SetLinger(0) was called, or if this end has unread data, the peer gets
// a reset instead.
func (c *memoryConn) Close() error {
	if c.closed.Swap(true) {
		return opError(c, "close", net.ErrClosed)
	}
	reset := c.abort.Load()
	unread := c.in.closeReader(reset)
	c.out.closeWriter(net.ErrClosed, reset || unread)
	return nil
}

// CloseWrite closes only the direction in which this end writes.
func (c *memoryConn) CloseWrite() error {
	if c.closed.Load() {
		return opError(c, "close", net.ErrClosed)
	}
	c.out.closeWriter(syscall.EPIPE, false)
	return nil
}

// SetLinger defines what Close does. If sec is 0, Close resets the connection,
// as for a *net.TCPConn. With any other value, Close works as usual.
func (c *memoryConn) SetLinger(sec int) error {
	if c.closed.Load() {
		return opError(c, "set", net.ErrClosed)
	}
	c.abort.Store(sec == 0)
	return nil
}

func (c *memoryConn) SetDeadline(t time.Time) error {
	return c.setDeadline(t, true, true)
}

func (c *memoryConn) SetReadDeadline(t time.Time) error {
	return c.setDeadline(t, true, false)
}

func (c *memoryConn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(t, false, true)
}

func (c *memoryConn) setDeadline(t time.Time, read, write bool) error {
	if c.closed.Load() {
		return opError(c, "set", net.ErrClosed)
	}
	if read {
		c.in.setDeadline(&c.in.readBy, t)
	}
	if write {
		c.out.setDeadline(&c.out.writeBy, t)
	}
	return nil
}

// opError wraps err in the same way as package net.
func opError(c net.Conn, op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	if errno, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
