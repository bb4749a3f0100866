package conntest

import (
	"cmp"
	"net"
	"syscall"
)

// DropPackets makes the kernel drop all packets that arrive for an IPv4 socket, without acknowledging them. It needs no privileges,
// because it only demands a higher TTL than any sender has by default.
func DropPackets(socket *net.TCPConn) error { return setMinTTL(socket, 255) }

// AcceptPackets undoes DropPackets.
func AcceptPackets(socket *net.TCPConn) error { return setMinTTL(socket, 0) }

func setMinTTL(socket *net.TCPConn, ttl int) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_MINTTL, ttl)
	})
	return cmp.Or(err, optionErr)
}
