//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package conn

import "syscall"

// systemPeeks says whether a peeker can see unread bytes on this system.
const systemPeeks = true

// setNonblock makes the socket non-blocking, because deadlines do not work on a blocking socket. A socket becomes
// blocking if a Dialer calls the connection's File method.
func setNonblock(fd uintptr) { _ = syscall.SetNonblock(int(fd), true) }

// peek checks whether the socket has received a byte. It does not consume the byte.
func (p *peeker) peek(fd uintptr) {
	n, err := peekNow(fd, p.buf[:])
	switch {
	case n > 0:
		p.found = bytesToRead
	case err == syscall.EAGAIN, err == syscall.EINTR:
		p.found = nothingToRead
	default:
		p.found = closedByNode
	}
}
