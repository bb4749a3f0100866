// Package dialer opens the network connections of a client.
package dialer

import (
	"context"
	"net"
	"net/netip"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// A Func opens a connection.
type Func = func(ctx context.Context, network, addr string) (net.Conn, error)

// Checked wraps a user's dialer. It turns a nil connection into an error, because hooks and single-node clients would panic.
//
// As in go-redis, such a dialer must apply TLSConfig itself. If wantsTLS is set, Checked refuses a connection that is certainly
// not encrypted, before the password is sent on it.
func Checked(dial Func, wantsTLS bool) Func {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := config.Dialed(dial(ctx, network, addr))
		if _, plain := nc.(*net.TCPConn); plain && wantsTLS {
			closeConn(nc)
			return nil, node.ErrNoTLS
		}
		return nc, err
	}
}

func closeConn(nc net.Conn) { _ = nc.Close() }

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}
