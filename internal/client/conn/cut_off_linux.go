package conn

import (
	"syscall"
	"unsafe"
)

// unacknowledged returns the number of written bytes that the peer has not acknowledged, or 0 if the kernel does not tell.
func (p *peeker) unacknowledged() int {
	var bytes int32
	_ = p.raw.Control(func(fd uintptr) {
		_, _, _ = syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&bytes)))
	})
	return int(bytes)
}
