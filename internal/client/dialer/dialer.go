// Package dialer opens the network connections of a client, and follows the credentials with which they log in.
package dialer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"reflect"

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
		nc, err := Dialed(dial(ctx, network, addr))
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

// Dialed checks the results of a user's dialer. Its connection may be an interface that holds a nil pointer, which the pool
// would try to close.
func Dialed(nc net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	if v := reflect.ValueOf(nc); !v.IsValid() || (v.Kind() == reflect.Pointer && v.IsNil()) {
		return nil, errors.New("the dialer returned no connection")
	}
	return nc, nil
}
