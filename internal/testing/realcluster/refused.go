package realcluster

import (
	"net"
	"sync"
)

// RefusedAddr returns an address that refuses connections as long as this process runs. An open client socket occupies
// the address, so no server can listen there. All calls return the same address.
func RefusedAddr() string { return selfConnection().client.LocalAddr().String() }

// connection keeps references to the client connection and the listener. Without these references, the
// garbage collector would close both.
type connection struct {
	client net.Conn
	server net.Listener
}

var selfConnection = sync.OnceValue(func() connection {
	server, err := net.Listen("tcp", loopback(0))
	if err != nil {
		panic(err)
	}
	// Bind the client socket explicitly, which reserves its port. Without this, the kernel could reuse the port as the
	// source port of a dial to RefusedAddr. That dial would then connect to itself instead of being refused.
	bound := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(localhost)}}
	client, err := bound.Dial("tcp", server.Addr().String())
	if err != nil {
		panic(err)
	}
	return connection{client, server}
})
