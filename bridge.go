package slotmesh

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/bridge"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// RedisOptions returns options for a go-redis client that sends all its commands through c. Use it for code that accepts only
// a *redis.Client:
//
//	rdb := redis.NewClient(client.RedisOptions())
//
// The cluster then looks like one server, except that the keys of a script or a transaction must be in one slot. The retries of rdb
// never make a write run twice. rdb passes the deadline of a context to c, but not its cancellation or its values. So a cancelled
// write can still run, and rdb does not read from the client-side cache. Close rdb before c.
//
// Each call returns new options, without credentials. For the settings of c itself, see [Client.Options].
// For all differences from one server, see
// https://github.com/slotmesh/slotmesh/blob/main/docs/reference/bridges.md.
func (c *Client) RedisOptions() *redis.Options {
	return &redis.Options{
		Addr: "slotmesh", // has no port, so code that ignores the Dialer fails before it looks up a name
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			return bridge.NewConn(backend{c: c}, resp.Protocol(c.opts.config.Protocol), c.opts.DB), nil
		},
		DB:       c.opts.DB,
		Protocol: c.opts.config.Protocol,

		// The retries and timeouts of c apply.
		MaxRetries:            -1,
		ReadTimeout:           -1,
		WriteTimeout:          -1,
		ContextTimeoutEnabled: true,

		// Each running call has a connection. The pool is large, so that the calls for a failed master cannot fill it,
		// and the buffers are small, because they save no system calls.
		PoolSize:         1 << 15,
		MaxIdleConns:     1 << 10,
		PipelinePoolSize: -1,
		ReadBufferSize:   4 << 10,
		WriteBufferSize:  4 << 10,

		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// RedisClusterOptions is like [Client.RedisOptions], for code that accepts only a *redis.ClusterClient:
//
//	rdb := redis.NewClusterClient(client.RedisClusterOptions())
//
// rdb sees one master, which stands for the whole cluster. So ForEachMaster and ForEachShard call their function once. On that node
// client, SCAN, FLUSHDB and PING cover all shards. A node client refuses what it cannot do as addressed: most sections of INFO, a script
// without keys, and outside of these functions a command such as FLUSHDB. Send those with [Client.ForEachMaster] or
// [Client.MasterForKey].
//
// Some libraries use the Dialer of these options to reach one node. For the address of a node or seed, it returns a real connection
// that has logged in, and whose commands bypass c. It refuses other addresses. Dial with a deadline: ReadTimeout does not limit the login.
//
// If c reads from replicas, so does rdb. Close rdb before c.
// See https://github.com/slotmesh/slotmesh/blob/main/docs/reference/bridges.md#a-cluster-client.
func (c *Client) RedisClusterOptions() *redis.ClusterOptions {
	callersCheck.run()
	one := c.RedisOptions()
	// go-redis would choose one of several queues by the first key, so a command could overtake an MSET of its key.
	oneQueue := redis.DefaultAutoPipelineOptions()
	oneQueue.NumShards = 1
	return &redis.ClusterOptions{
		Addrs: []string{one.Addr}, // a subscriber without channels does not ask ClusterSlots
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: hashtag.Slots - 1, Nodes: []redis.ClusterNode{{Addr: one.Addr}}}}, nil
		},
		MaxRedirects:        -1, // the retries of a cluster client
		AutoPipelineOptions: oneQueue,
		ReadOnly:            c.opts.ReadFrom != ReadMaster, // some programs use MasterForKey only if it is set

		Dialer:                   c.dialClusterBridge,
		Protocol:                 one.Protocol,
		MaxRetries:               one.MaxRetries,
		ReadTimeout:              one.ReadTimeout,
		WriteTimeout:             one.WriteTimeout,
		ContextTimeoutEnabled:    one.ContextTimeoutEnabled,
		PoolSize:                 one.PoolSize,
		MaxIdleConns:             one.MaxIdleConns,
		PipelinePoolSize:         one.PipelinePoolSize,
		ReadBufferSize:           one.ReadBufferSize,
		WriteBufferSize:          one.WriteBufferSize,
		DisableIdentity:          one.DisableIdentity,
		MaintNotificationsConfig: one.MaintNotificationsConfig,
	}
}

// dialClusterBridge connects to the bridge, unless a program has built its own client for a real address.
func (c *Client) dialClusterBridge(ctx context.Context, _, addr string) (net.Conn, error) {
	if strings.ContainsAny(addr, ":/") {
		return c.dialNode(ctx, addr)
	}
	conn := bridge.NewConn(backend{c: c}, resp.Protocol(c.opts.config.Protocol), c.opts.DB)
	conn.ServeClusterClient(c.opts.ReadFrom != ReadMaster)
	return conn, nil
}

// dialNode returns a RESP2 connection to a node or a seed. It has logged in, because the options of a bridge have no credentials.
func (c *Client) dialNode(ctx context.Context, addr string) (net.Conn, error) {
	ctx, release, err := c.router.Hold(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := dispatch.SenderOf(c).AwaitSlotMap(ctx); err != nil {
		return nil, err
	}
	isNode := slices.ContainsFunc(rolesOf(c.SlotMap()), func(n nodeRole) bool { return n.addr == addr })
	if isSeed := c.opts.MasterName == "" && slices.Contains(c.opts.Addrs, addr); !isNode && !isSeed {
		return nil, fmt.Errorf("slotmesh: %w: the Dialer of RedisClusterOptions reaches only the seeds and the nodes in the slot map", ErrUnsupported)
	}
	o, err := c.monitorOptions(ctx, addr)
	if err != nil {
		return nil, err
	}
	kept := new(monitor) // its connection outlasts the client that logs in
	o.Protocol, o.Dialer = 2, kept.dialer(o.Dialer)
	kept.client = redis.NewClient(o)
	if err := kept.client.Do(ctx, "hello", 2).Err(); err != nil { // unlike PING, no ACL refuses it
		_ = kept.Close()
		return nil, err
	}
	_ = kept.client.Close()
	return kept.conns[0], kept.conns[0].SetDeadline(time.Time{})
}

// A backend runs the commands of package bridge on a Client, through its hooks.
type backend struct{ c *Client }

func (b backend) Process(ctx context.Context, cmd redis.Cmder) error {
	return b.c.hooks.chain.Load().process(ctx, cmd)
}

func (b backend) ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error {
	return b.c.hooks.chain.Load().pipeline(ctx, cmds)
}

func (b backend) Watch(ctx context.Context, keys []string, fn func(send redis.ProcessPipelineHook) error) error {
	return b.c.router.Watch(ctx, keys, func(s *routing.Session) error {
		return fn(b.c.hooks.aroundPipeline(s.ProcessPipeline))
	})
}

func (b backend) HasSeveralMasters(ctx context.Context) bool {
	return dispatch.SenderOf(b.c).AwaitSlotMap(ctx) != nil || len(b.c.SlotMap().Shards()) > 1
}

func (b backend) PingNodes(ctx context.Context, replicas bool) error {
	ping := func(ctx context.Context, node *redis.Client) error {
		err := node.Ping(ctx).Err()
		if redis.IsPermissionError(err) && strings.Contains(err.Error(), "'readonly'") {
			return nil // a replica has answered the handshake of a user that reads only from masters
		}
		return err
	}
	return b.c.forEach(ctx, ping, func(role nodeRole) bool { return replicas || !role.replica })
}

func (b backend) DialPubSub() (net.Conn, error) { return b.c.dialPubSub() }
