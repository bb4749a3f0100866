//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package conn

import (
	"errors"
	"net"
)

// A socket does not exist on this system, so writeLoop writes everything.
type socket struct{ net.Conn }

func newSocket(net.Conn) *socket { return nil }

func (*socket) write(*segment, bool) error { return errors.ErrUnsupported }

// newPeeker returns nil, because this system cannot peek at a socket. So if the node closes an idle connection, only
// readLoop notices it.
func newPeeker(net.Conn) *peeker { return nil }

// minZeroCopy is large, because the writer copies each value anyway.
const minZeroCopy = 32 << 10
