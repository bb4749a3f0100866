package slotmesh

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/bridge"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/pubsub"
)

// Two features read private names of go-redis, and users can build with a version that has other ones. So each feature tries
// its names at its first use, on a client without a server.

var (
	dropsCheck = selfCheck{
		works: seesGoChannels,
		loss:  "a PubSub can get no notice of a message that its full Go channel drops",
	}
	callersCheck = selfCheck{
		works: seesCallers,
		loss:  "a client from RedisClusterOptions can read from the wrong role, and refuse or misdirect commands for all nodes",
	}
)

// A selfCheck logs a warning if a feature does not work with this version of go-redis.
type selfCheck struct {
	works func(context.Context) bool
	loss  string
	once  sync.Once
}

// checkPatience only keeps a check from hanging if go-redis has changed.
const checkPatience = 10 * time.Second

func (c *selfCheck) run() {
	c.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), checkPatience)
		defer cancel()
		if !c.works(ctx) {
			slog.Warn("slotmesh: this version of go-redis has unknown internals: update slotmesh", "version", redis.Version(), "effect", c.loss)
		}
	})
}

// seesGoChannels reports whether a connection recognizes the goroutine that feeds a Go channel, and finds its send timeout.
func seesGoChannels(ctx context.Context) bool {
	return seesGoChannel(ctx, (*redis.PubSub).Channel) && seesGoChannel(ctx, (*redis.PubSub).ChannelWithSubscriptions)
}

func seesGoChannel[T any](ctx context.Context, open func(*redis.PubSub, ...redis.ChannelOption) <-chan T) bool {
	reads := make(chan bool, 1)
	client := redis.NewClient(decode.OfflineOptions(func() (net.Conn, error) { return newProbeConn(ctx, pubsub.FeedsGoChannel, reads), nil }))
	defer client.Close()
	ps := client.Subscribe(ctx, probeName)
	defer ps.Close()
	const timeout = 7 * time.Second
	open(ps, redis.WithChannelSendTimeout(timeout), redis.WithChannelHealthCheckInterval(0))
	found, _ := sendTimeoutOf(ps)
	return receives(ctx, reads, true) && found == timeout
}

// seesCallers reports whether a connection can tell the parts of a redis.ClusterClient apart.
func seesCallers(ctx context.Context) bool {
	reads := make(chan bridge.Caller, 1)
	o := decode.OfflineOptions(func() (net.Conn, error) { return newProbeConn(ctx, bridge.FindCaller, reads), nil })
	client := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: hashtag.Slots - 1, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
		},
		Dialer: o.Dialer, Protocol: o.Protocol, MaxRedirects: -1, DisableIdentity: true, PipelinePoolSize: -1,
		MaintNotificationsConfig: o.MaintNotificationsConfig, OTelRecorder: o.OTelRecorder,
	})
	defer client.Close()
	get := func(ctx context.Context, node *redis.Client) error { return node.Get(ctx, probeName).Err() }
	queue := func(p redis.Pipeliner) error { return p.Get(ctx, probeName).Err() }
	for _, call := range []struct {
		from bridge.Caller
		run  func()
	}{
		{bridge.WholeCluster, func() { client.Get(ctx, probeName) }},
		{bridge.WholeCluster, func() { _, _ = client.Pipelined(ctx, queue) }},
		{bridge.EachMaster, func() { _ = client.ForEachMaster(ctx, get) }},
		{bridge.EachNode, func() { _ = client.ForEachShard(ctx, get) }},
	} {
		call.run()
		if !receives(ctx, reads, call.from) {
			return false
		}
	}
	return true
}

func receives[T comparable](ctx context.Context, values <-chan T, want T) bool {
	select {
	case got := <-values:
		return got == want
	case <-ctx.Done():
		return false
	}
}

// probeName is the key or channel in the commands of a check.
const probeName = "slotmesh-probe"

// A probeConn knows only the commands with probeName. When a goroutine reads the reply to one, the connection calls `look` in
// that goroutine, and sends the result to `seen`.
type probeConn[T any] struct {
	net.Conn // for the addresses
	ctx      context.Context
	close    context.CancelFunc
	written  chan bool // for each write without a reply, whether it has probeName
	look     func() T
	seen     chan<- T
}

func newProbeConn[T any](ctx context.Context, look func() T, seen chan<- T) net.Conn {
	c := &probeConn[T]{written: make(chan bool, 1), look: look, seen: seen}
	c.Conn, _ = net.Pipe()
	c.ctx, c.close = context.WithCancel(ctx)
	return c
}

func (c *probeConn[T]) Write(p []byte) (int, error) {
	select {
	case c.written <- bytes.Contains(p, []byte(probeName)):
		return len(p), nil
	case <-c.ctx.Done():
		return 0, net.ErrClosed
	}
}

func (c *probeConn[T]) Read(p []byte) (int, error) {
	select {
	case isProbe := <-c.written:
		if !isProbe {
			return copy(p, "-ERR unknown command\r\n"), nil
		}
		select {
		case c.seen <- c.look():
		default:
		}
		return copy(p, "+OK\r\n"), nil
	case <-c.ctx.Done():
		return 0, net.ErrClosed
	}
}

func (c *probeConn[T]) Close() error {
	c.close()
	return nil
}

func (*probeConn[T]) SetDeadline(time.Time) error      { return nil }
func (*probeConn[T]) SetReadDeadline(time.Time) error  { return nil }
func (*probeConn[T]) SetWriteDeadline(time.Time) error { return nil }
