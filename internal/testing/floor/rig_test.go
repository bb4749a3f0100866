//go:build integration

package floor

import (
	"context"
	cryptotls "crypto/tls"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/eventloop"
)

// ours stands for slotmesh where a control has its PoolSize. slotmesh runs without that option, as most programs do,
// unless the cell has ourPool.
const ours = 0

// The ordinary calls continue this long after the event, so that a slow recovery counts too.
const aftermath = 1500 * ms

// A rig runs a cell with one client, on servers of its own.
type rig struct {
	cell
	t        *testing.T
	poolSize int
	client   redis.UniversalClient

	servers     *clustertest.Cluster
	first       string          // address of the first master
	cpu         *eventloop.Loop // of the first master; the other nodes have no limit
	currentTrip atomic.Int64
	firstIsDead atomic.Bool
	promoted    atomic.Bool

	running      sync.WaitGroup
	started      atomic.Int64 // requests that have their own goroutine
	lastID       atomic.Int64
	handicapped  atomic.Int64
	firstCounted time.Time
	unanswered   unanswered
	result       *result
}

// measure runs a cell in virtual time.
func measure(t *testing.T, c cell, poolSize int) *result {
	// go-redis keeps timers in a sync.Pool, and a timer must not pass from one bubble to the next. Two collections empty the pool.
	runtime.GC()
	runtime.GC()
	r := &rig{cell: c, poolSize: poolSize, result: newResult(len(c.classes))}
	synctest.Test(t, func(t *testing.T) {
		r.t = t
		r.startServers()
		r.run()
	})
	return r.result
}

func (r *rig) isControl() bool { return r.poolSize != ours }

func (r *rig) startServers() {
	cfg := clustertest.Config{InMemory: true, Seed: r.seed, Standalone: r.deployment == plain}
	if r.transport == tls {
		cfg.TLS = clustertest.ValidCertificate
	}
	if r.event.needsReplica() {
		cfg.Replicas = 1
	}
	var err error
	r.servers, err = clustertest.New(cfg) // Start would bury the figures in its own log
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = r.servers.Close() })
	r.first = r.servers.Masters()[0]
	r.fill()
	r.setRoundTrip(r.roundTrip)
	r.cpu = eventloop.Start(r.t.Context(), r.seed)
	r.cpu.Cost.Store(int64(r.costOfCall()))
}

func (r *rig) run() {
	r.client = r.connect(r.dialerCountingIn(r.result))
	if inner, ok := r.client.(*slotmesh.Client); ok && r.oneServer {
		defer inner.Close()
		r.client = redis.NewClient(inner.RedisOptions())
	}
	defer func() {
		_ = r.client.Close()
		time.Sleep(time.Minute) // some goroutines of go-redis sleep beyond Close, and a bubble must not end before them
	}()
	for id := range shards {
		if err := r.call.run(r.t.Context(), r.client, id); err != nil {
			require.True(r.t, r.isControl(), "one of the first calls has failed: %v", err)
			r.result.add(0, 0, err)
			return
		}
	}

	// Each client opens the connections that the ordinary calls need, and learns how fast its servers are.
	warmUp := time.Second + 10*r.roundTrip
	eventBegins := time.Now().Add(warmUp)
	r.firstCounted = eventBegins.Add(r.countFrom - 100*ms) // includes the calls that the event interrupts
	if r.event == idleness || r.event == slowMinutes {
		r.arrive(1, eventBegins, r.request)
	} else {
		r.arrive(1, eventBegins.Add(r.duration()+aftermath), r.request)
	}
	time.Sleep(warmUp)
	r.happen()

	watchdog := time.AfterFunc(time.Minute, func() {
		r.t.Error("calls are still running a minute after the event")
		_ = r.client.Close()
	})
	r.running.Wait()
	watchdog.Stop()
	if r.afterwards != nil {
		r.afterwards(r)
	}
}

// rateAtFirst returns how many ordinary calls a second reach the first master.
func (c cell) rateAtFirst() float64 {
	if c.deployment == cluster && !c.call.usesAllShards() {
		return c.rate / shards
	}
	return c.rate
}

// costOfCall returns how long the first master works for one call.
func (c cell) costOfCall() time.Duration {
	return time.Duration(c.event.utilization() / c.rateAtFirst() * float64(time.Second))
}

func (r *rig) setRoundTrip(d time.Duration) {
	r.currentTrip.Store(int64(d))
	for _, addr := range r.servers.Addrs() {
		require.NoError(r.t, r.servers.Latency(addr, d))
	}
}

func (r *rig) connect(dial func(ctx context.Context, network, addr string) (net.Conn, error)) redis.UniversalClient {
	o := &redis.UniversalOptions{
		Addrs: r.servers.Masters(), Dialer: dial,
		PoolSize: r.poolSize, PoolTimeout: r.poolTimeout, ContextTimeoutEnabled: r.options == contextTimeout,
		// The nodes send no such notices. When go-redis finds that out, it waits with a locked mutex, which stops virtual time.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	switch {
	case r.isControl() && r.deployment == plain:
		return redis.NewClient(o.Simple())
	case r.isControl():
		client := redis.NewClusterClient(o.Cluster())
		if r.call == mget { // otherwise go-redis does not split keys by slot
			client.SetCommandInfoResolver(client.NewDynamicResolver())
		}
		return client
	}
	o.PoolSize = r.ourPool
	sharing := func(o *slotmesh.Options) { o.DisableConnSharing = r.unshared }
	if r.deployment == plain {
		return slotmesh.NewWith(o.Simple(), sharing)
	}
	return slotmesh.NewWith(o.Cluster(), sharing)
}

// dial takes a round trip, as TCP's handshake does.
func (r *rig) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := sleep.For(ctx, time.Duration(r.currentTrip.Load())); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if r.deployment == plain && r.promoted.Load() {
		addr = r.servers.Replicas(r.first)[0]
	}
	if r.transport == tls {
		if addr == r.first {
			r.cpu.Work(ctx, handshakeCost)
		}
		_ = sleep.For(ctx, time.Duration(r.currentTrip.Load())) // the dialer returns the error of ctx
	}
	nc, err := r.servers.Dialer(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	nodeIsDead := new(atomic.Bool)
	if addr == r.first {
		nc, nodeIsDead = r.cpu.Wrap(nc), &r.firstIsDead
	}
	if r.transport == tls {
		nc = secureConn{nc}
	}
	if r.isControl() {
		nc = &labelConn{Conn: nc, unanswered: &r.unanswered, nodeIsDead: nodeIsDead}
	}
	return nc, nil
}

// A secureConn shows that it has TLS, although the CPU's wrapper hides that.
type secureConn struct{ net.Conn }

func (secureConn) ConnectionState() cryptotls.ConnectionState { return cryptotls.ConnectionState{} }

func (r *rig) dialerCountingIn(counted *result) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := r.dial(ctx, network, addr)
		if err == nil {
			counted.connections.Add(1)
		}
		return nc, err
	}
}
