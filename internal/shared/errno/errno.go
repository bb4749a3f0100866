// Package errno recognizes the errors of sockets on all systems.
package errno

import (
	"errors"
	"syscall"
)

// winsock maps the error numbers of Windows sockets to their POSIX equivalents. Unix systems do not use these numbers.
var winsock = map[syscall.Errno]syscall.Errno{
	10048: syscall.EADDRINUSE,   // WSAEADDRINUSE
	10053: syscall.ECONNRESET,   // WSAECONNABORTED, after a write to a peer that has closed the connection
	10054: syscall.ECONNRESET,   // WSAECONNRESET
	10061: syscall.ECONNREFUSED, // WSAECONNREFUSED
}

// Is is like [errors.Is], but also accepts the equivalent error of Windows. There, a constant such as
// [syscall.ECONNRESET] is a number of Go's own, which no socket returns.
func Is(err error, target syscall.Errno) bool {
	for number, posix := range winsock {
		if posix == target && errors.Is(err, number) {
			return true
		}
	}
	return errors.Is(err, target)
}
