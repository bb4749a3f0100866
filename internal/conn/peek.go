package conn

import (
	"net"
	"syscall"
)

// A socketState is the state of a socket, as a peeker sees it.
type socketState int

const (
	nothingToRead socketState = iota
	bytesToRead
	closedByNode
)

// A peeker checks whether a socket has unread bytes or was closed by the node, without consuming any bytes. It must
// not be used concurrently.
type peeker struct {
	tls   bool // TLS is used: its buffers may hold bytes that are no longer in the socket
	raw   syscall.RawConn
	look  func(fd uintptr)
	found socketState
	buf   [1]byte
}

// newPeeker returns a peeker for nc, or nil if nc has no socket.
func newPeeker(nc net.Conn) *peeker {
	wrapper, tls := nc.(interface{ NetConn() net.Conn })
	if tls {
		nc = wrapper.NetConn()
	}
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			return peekerAt(raw, tls)
		}
	}
	return nil
}

// HasSocket reports whether nc has a socket, or is a TLS connection over a socket. On such a connection, a small Write
// does not block, because the socket buffers the bytes until the node reads them.
func HasSocket(nc net.Conn) bool { return newPeeker(nc) != nil }

func peekerAt(raw syscall.RawConn, tls bool) *peeker {
	p := &peeker{raw: raw, tls: tls}
	p.look = p.peek
	return p
}

// state returns the state of the socket.
func (p *peeker) state() socketState {
	if p.raw.Control(p.look) != nil {
		return closedByNode
	}
	return p.found
}
