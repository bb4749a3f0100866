package conn

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
)

// Checkable lets a pool of go-redis notice that the node has closed an idle TLS connection, if the system is Linux. Such a pool
// checks only connections that have the method SyscallConn. Checkable returns other connections unchanged.
func Checkable(nc net.Conn) net.Conn {
	if secure, ok := nc.(*tls.Conn); ok {
		if p := newPeeker(nc); p != nil {
			return checkable{secure, p}
		}
	}
	return nc
}

type checkable struct {
	*tls.Conn
	peeker *peeker
}

// SyscallConn fails if the node has closed the connection. Unread bytes are no sign of that: they may be a session ticket or a push.
func (c checkable) SyscallConn() (syscall.RawConn, error) {
	if c.peeker.packets().ended {
		return nil, io.EOF
	}
	return noPeeking{c.peeker.raw}, nil
}

// noPeeking hides unread bytes, because go-redis would wait forever for the data of a TLS record that has none.
type noPeeking struct{ syscall.RawConn }

func (noPeeking) Read(func(uintptr) bool) error { return nil }
