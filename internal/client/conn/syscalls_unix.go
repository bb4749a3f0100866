//go:build darwin || dragonfly || freebsd || netbsd || openbsd || (linux && (386 || s390x || race))

package conn

import "syscall"

// The functions of this file make normal system calls. Builds with the race detector need them on Linux too. With raw
// calls, the detector would miss the happens-before relation between sending bytes and receiving them.

// minZeroCopy is large, because each value takes a system call of its own.
const minZeroCopy = 32 << 10

func readNow(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

func writeNow(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }

// writePartsNow writes only from parts[0], and at most `limit` bytes.
func writePartsNow(fd uintptr, parts [][]byte, limit int) (int, error) {
	n, err := writeNow(fd, parts[0][:min(len(parts[0]), limit)])
	return max(n, 0), err
}

func peekNow(fd uintptr, p []byte) (int, error) {
	n, _, err := syscall.Recvfrom(int(fd), p, syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n, err
}
