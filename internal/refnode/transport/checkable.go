package transport

import (
	"errors"
	"net"
	"syscall"
)

// Checkable lets go-redis see whether an idle connection in memory is still usable. It returns any other connection
// unchanged.
//
// go-redis peeks into a socket before it takes it from its pool, and skips this check if there is no socket. After a
// restart of a server, it would then spend its retries on dead connections, which it never does in production.
func Checkable(conn net.Conn) net.Conn {
	if c, ok := conn.(*memoryConn); ok {
		return checkableConn{c}
	}
	return conn
}

type checkableConn struct{ *memoryConn }

// SyscallConn returns an error if the connection has ended or has unread data.
func (c checkableConn) SyscallConn() (syscall.RawConn, error) {
	c.in.Lock()
	defer c.in.Unlock()
	if c.in.bytes.n > 0 {
		return nil, errors.New("the idle connection has unread data")
	}
	return noSocket{}, c.in.readErr
}

// noSocket is a syscall.RawConn without a file descriptor, so it never calls the functions that it gets.
type noSocket struct{}

func (noSocket) Control(func(uintptr)) error    { return nil }
func (noSocket) Read(func(uintptr) bool) error  { return nil }
func (noSocket) Write(func(uintptr) bool) error { return nil }
