package dialer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/shared/address"
)

// A loopbackDialer handles remote nodes that announce a loopback address. Nodes that share one container often do
// this. The dialer replaces the loopback host with the host of the seed. For example, if the seed is 10.0.0.5:7000 and
// a node announces 127.0.0.1:7001, it dials 10.0.0.5:7001.
type loopbackDialer struct {
	direct     Func
	seeds      []string
	seedHost   atomic.Pointer[string]    // host of the last seed that has accepted a connection
	localUntil atomic.Pointer[time.Time] // until this time, loopback addresses are not replaced with seedHost
}

// ReplacingLoopback returns a dialer that tries the host of a seed in place of a loopback address.
func ReplacingLoopback(direct Func, seeds []string) Func {
	return (&loopbackDialer{direct: direct, seeds: seeds}).dial
}

// preferLocalFor is how long the dialer uses loopback addresses unchanged, instead of replacing them with the seed's
// host. This period starts when a dial to the seed's host fails, but a dial to the original loopback address succeeds.
//
// The period is short, because the server at the loopback address may be unrelated to the cluster.
const preferLocalFor = 5 * time.Second

func (d *loopbackDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(addr)
	seedHost := d.seedHost.Load()
	if seedHost == nil || !address.IsLoopback(addr) {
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
	pending := d.dialAside(ctx, network, remote)
	defer pending.abandon()
	// A firewall may drop the packets, so the other address is tried after a second, or half of the time.
	var half <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		half = time.After(min(time.Second, time.Until(deadline)/2))
	}
	select {
	case <-half:
	case <-pending.done:
		if pending.err == nil {
			return pending.take()
		}
	}
	nc, localErr := d.direct(ctx, network, addr)
	if localErr == nil {
		d.localUntil.Store(new(time.Now().Add(preferLocalFor)))
		return nc, nil
	}
	nc, err := pending.take()
	if err != nil {
		return nil, fmt.Errorf("tried %s: %w; tried %s: %w", remote, err, addr, localErr)
	}
	return nc, nil
}

// A pendingDial runs in the background.
type pendingDial struct {
	cancel context.CancelFunc
	done   chan struct{}
	nc     net.Conn
	err    error
}

func (d *loopbackDialer) dialAside(ctx context.Context, network, addr string) *pendingDial {
	p := &pendingDial{done: make(chan struct{})}
	ctx, p.cancel = context.WithCancel(ctx)
	go func() {
		defer close(p.done)
		p.nc, p.err = await.CallOrUndo(ctx, func(ctx context.Context) (net.Conn, error) { return d.direct(ctx, network, addr) }, closeConn)
	}()
	return p
}

// take waits for the connection, and leaves it to the caller.
func (p *pendingDial) take() (nc net.Conn, err error) {
	<-p.done
	nc, p.nc = p.nc, nil
	return nc, p.err
}

// abandon ends the dial, and closes a connection that was not taken.
func (p *pendingDial) abandon() {
	p.cancel()
	if nc, _ := p.take(); nc != nil {
		closeConn(nc)
	}
}
