package transport

import "net"

// PeerClosed reports whether the peer has closed conn. It returns false if it cannot tell. PeerClosed does not block
// and does not consume data. Another goroutine may read from conn at the same time.
func PeerClosed(conn net.Conn) bool {
	switch c := conn.(type) {
	case *gatedConn:
		return !c.link.In.IsShut() && PeerClosed(c.Conn)
	case *memoryConn:
		c.in.Lock()
		defer c.in.Unlock()
		return c.in.readErr != nil
	case *net.TCPConn:
		return socketClosed(c)
	case interface{ NetConn() net.Conn }:
		return PeerClosed(c.NetConn())
	}
	return false
}

// PeerGone is like PeerClosed, but also sees through a shut gate.
func PeerGone(conn net.Conn) bool {
	switch c := conn.(type) {
	case *gatedConn:
		return PeerGone(c.Conn)
	case interface{ NetConn() net.Conn }:
		return PeerGone(c.NetConn())
	}
	return PeerClosed(conn)
}

// Closed reports whether this end of a connection in memory was closed. For any other connection it returns false.
func Closed(conn net.Conn) bool {
	switch c := conn.(type) {
	case *memoryConn:
		return c.closed.Load()
	case interface{ NetConn() net.Conn }:
		return Closed(c.NetConn())
	}
	return false
}
