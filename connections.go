package slotmesh

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dialer"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/address"
)

// pools returns the options of the router's connections. The stream and the factory may be nil.
func (o *resolvedOptions) pools(dial redis.DialHook, stream *dialer.CredentialStream, factory *nodeFactory, closed func() bool) deployment.Pools {
	login := config.Login{
		ProviderContext: o.CredentialsProviderContext, Provider: o.CredentialsProvider,
		Username: o.Username, Password: o.Password, AuthEmptyPassword: o.AuthEmptyPassword,
	}
	if stream != nil {
		login.ProviderContext = stream.Get
	}
	common := o.pool(login)
	common.Handshake.OnConnect = decode.OnConnect(o.OnConnect)
	common.OnPush = decode.OnPush(o.extra.pushProcessor, o.OnConnect != nil, closed)
	sentinel := o.pool(config.Login{Username: o.SentinelUsername, Password: o.SentinelPassword, AuthEmptyPassword: o.extra.sentinelAuthEmptyPassword})

	pools := deployment.Pools{Node: o.forEachAddr(common, dial), Sentinel: o.forEachAddr(sentinel.ForSentinel(), dial)}
	if factory != nil {
		pools.Node = func(addr string) node.PoolOptions { return factory.pool(common, addr) }
	}
	return pools
}

func (o *resolvedOptions) pool(login config.Login) node.PoolOptions {
	pool := node.NewPoolOptions(o.config, login)
	if pool.DialTimeout > 0 {
		pool.DialTimeout = max(pool.DialTimeout, config.DefaultDialTimeout) // dialerOf applies the shorter one to the dial
	}
	return pool
}

// forEachAddr returns a function that adds the dialer of an address to the common options.
func (o *resolvedOptions) forEachAddr(common node.PoolOptions, dial redis.DialHook) func(addr string) node.PoolOptions {
	dial = dialer.Checked(dial, o.TLSConfig != nil) // a hook can replace the dialer
	return func(addr string) node.PoolOptions {
		pool := common
		pool.Dial = o.dialerOf(addr, dial)
		return pool
	}
}

// dialer returns the function that opens connections.
func (o *resolvedOptions) dialer() redis.DialHook {
	if o.replacesLoopback() {
		return dialer.ReplacingLoopback(o.directDialer(), o.Addrs)
	}
	return o.directDialer()
}

// replacesLoopback reports whether a node that announces a loopback address is probably at the host of its seed.
func (o *resolvedOptions) replacesLoopback() bool {
	return o.Translate == nil && o.ClusterSlots == nil && !slices.ContainsFunc(o.Addrs, address.IsLoopback)
}

// directDialer returns a function that connects to exactly the address that it gets.
func (o *resolvedOptions) directDialer() redis.DialHook {
	switch timeout := o.config.DialTimeout; {
	case o.Dialer != nil:
		return dialer.Checked(o.Dialer, o.TLSConfig != nil)
	case o.TLSConfig != nil:
		return dialer.TLS(o.TLSConfig, timeout, o.Addrs, o.ReplicaAddrs)
	default:
		return dialer.ByName(redis.NewDialer(&redis.Options{}), timeout)
	}
}

// dialerOf returns the dialer for the node at addr. The router asks for it under its locks, and Translate may wait or use the
// client. So the first dial locates the node.
func (o *resolvedOptions) dialerOf(addr string, dial redis.DialHook) func(context.Context) (net.Conn, error) {
	var located atomic.Pointer[endpoint] // no sync.Once, because a wait for that stops the clock of package synctest
	return func(ctx context.Context) (net.Conn, error) {
		if located.Load() == nil {
			located.Store(new(o.locate(addr)))
		}
		at := located.Load()
		if timeout := o.config.DialTimeout; 0 < timeout && timeout < config.DefaultDialTimeout {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		return dialer.Dialed(dial(ctx, at.network, at.addr))
	}
}

// An endpoint is what a dialer is called with.
type endpoint struct{ network, addr string }

// locate returns where the node at addr is dialled.
func (o *resolvedOptions) locate(addr string) endpoint {
	if slices.Contains(o.ReplicaAddrs, addr) {
		return endpoint{"tcp", addr}
	}
	if o.Translate != nil && !slices.Contains(o.Addrs, addr) {
		addr = o.Translate(addr)
	}
	network := "tcp"
	if address.IsSocket(addr) {
		network = "unix"
	}
	if o.extra.dialAddr != "" && (!o.AllowStandalone || addr == o.Addrs[0]) { // the other nodes of a cluster keep their addresses
		addr = o.extra.dialAddr
	}
	return endpoint{cmp.Or(o.extra.network, network), addr}
}
