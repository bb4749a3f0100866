//go:build unix

package transport

import (
	"net"
	"syscall"
)

func socketClosed(conn *net.TCPConn) (closed bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	// Use raw.Control, because raw.Read would wait for a concurrent Read to finish. The system call cannot
	// block, because package net uses non-blocking sockets.
	err = raw.Control(func(fd uintptr) {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		closed = (n == 0 && err == nil) || err == syscall.ECONNRESET
	})
	return closed || err != nil
}
