//go:build !386 && !s390x && race

package conn

import "syscall"

// Builds with the race detector use normal system calls. With raw calls, the detector would miss their memory accesses.
// It would also miss the happens-before relation between sending bytes and receiving them.

func readNow(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

func writeNow(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }

// writePartsNow writes only from parts[0], and at most `limit` bytes.
func writePartsNow(fd uintptr, parts [][]byte, limit int) (int, error) {
	n, err := writeNow(fd, parts[0][:min(len(parts[0]), limit)])
	return max(n, 0), err
}
