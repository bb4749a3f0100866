package slotmesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// dialer returns the function that opens connections.
func (o *Options) dialer() redis.DialHook {
	dial := o.directDialer()
	if o.Translate != nil || o.ClusterSlots != nil || slices.ContainsFunc(o.Addrs, isLoopback) {
		return dial
	}
	return (&loopbackDialer{direct: dial, seeds: o.Addrs}).dial
}

// directDialer returns a function that connects to exactly the address that it gets.
func (o *Options) directDialer() redis.DialHook {
	switch {
	case o.Dialer != nil:
		return checkedDialer(o.Dialer)
	case o.TLSConfig != nil:
		return newTLSDialer(o).dial
	default:
		return redis.NewDialer(&redis.Options{DialTimeout: max(0, o.DialTimeout)})
	}
}

// checkedDialer wraps a dial function. If that function returns a nil connection, the wrapper returns an error.
// Hooks and single-node clients would panic on a nil connection.
func checkedDialer(dial redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if v := reflect.ValueOf(nc); nc == nil || v.Kind() == reflect.Pointer && v.IsNil() {
			return nil, errors.New("the dialer returned no connection")
		}
		return nc, nil
	}
}

// A loopbackDialer handles remote nodes that announce a loopback address. Nodes that share one container often do
// this. The dialer replaces the loopback host with the host of the seed. For example, if the seed is 10.0.0.5:7000 and
// a node announces 127.0.0.1:7001, it dials 10.0.0.5:7001.
type loopbackDialer struct {
	direct     redis.DialHook
	seeds      []string
	seedHost   atomic.Pointer[string]    // host of the last seed that has accepted a connection
	localUntil atomic.Pointer[time.Time] // until this time, loopback addresses are not replaced with seedHost
}

// preferLocalFor is how long the dialer uses loopback addresses unchanged, instead of replacing them with the seed's
// host. This period starts when a dial to the seed's host fails, but a dial to the original loopback address succeeds.
//
// The period is short, because the server at the loopback address may be unrelated to the cluster.
const preferLocalFor = 5 * time.Second

func (d *loopbackDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(addr)
	seedHost := d.seedHost.Load()
	if seedHost == nil || !isLoopback(addr) {
		nc, err := d.direct(ctx, network, addr)
		if err == nil && slices.Contains(d.seeds, addr) {
			d.seedHost.Store(&host)
		}
		return nc, err
	}
	// Do not replace the loopback address with the seed's host if a loopback address has worked recently. The nodes
	// may really run on the client's machine, for example if the seed is only a proxy for them.
	if until := d.localUntil.Load(); until != nil && time.Now().Before(*until) {
		return d.direct(ctx, network, addr)
	}
	remote := net.JoinHostPort(*seedHost, port)
	nc, err := d.dialInHalfTheTime(ctx, network, remote)
	if err == nil {
		return nc, nil
	}
	nc, localErr := d.direct(ctx, network, addr)
	if localErr != nil {
		return nil, fmt.Errorf("tried %s: %w; tried %s: %w", remote, err, addr, localErr)
	}
	d.localUntil.Store(new(time.Now().Add(preferLocalFor)))
	return nc, nil
}

// dialInHalfTheTime dials with half of the time that is left in ctx. If a firewall drops the packets, this dial hangs
// until its timeout. The caller then still has time to dial another address.
func (d *loopbackDialer) dialInHalfTheTime(ctx context.Context, network, addr string) (net.Conn, error) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	return d.direct(ctx, network, addr)
}

// isLoopback reports whether the host in addr (host:port) always refers to the local machine.
func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
