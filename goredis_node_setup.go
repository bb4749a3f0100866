package slotmesh

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/dialer"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/slotmap"
)

// newNodeClient returns a go-redis client for one node. The new client has the same connection settings as c.
func (c *Client) newNodeClient(addr string) *redis.Client {
	var client *redis.Client
	if c.factory != nil {
		client = c.factory.client(addr)
	} else {
		client = redis.NewClient(c.optionsFor(addr))
		client.AddHook(dialHook(dialCheckable)) // first, so that the user's hooks get the *tls.Conn itself
	}
	if client != nil {
		client.AddHook(&popHook{keeper: &c.nodes.pops, judge: dispatch.SenderOf(c.router).Judge(), endsAtDeadlines: c.opts.endsAtDeadlines()})
	}
	if c.opts.Cache != nil && client != nil {
		client.AddHook(invalidator{c.router})
	}
	return client
}

// dialCheckable makes connections that go-redis checks before each use. A node's client has its own pool, which is seldom used
// and retries nothing. So over TLS, its first calls after a restart of the node would otherwise fail.
func dialCheckable(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := next(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return conn.Checkable(nc), nil
	}
}

// optionsFor returns the options of a go-redis client for one node.
func (c *Client) optionsFor(addr string) *redis.Options {
	return c.nodeOptions(c.opts.locate(addr), func(ctx context.Context, conn *redis.Conn) error {
		return c.setUpNodeConn(ctx, conn, addr, c.opts.OnConnect)
	})
}

// nodeOptions returns the options of a go-redis client for an endpoint.
func (c *Client) nodeOptions(at endpoint, onConnect func(context.Context, *redis.Conn) error) *redis.Options {
	o := c.opts.connectTo(at, dialer.Checked(c.hooks.dial, c.opts.TLSConfig != nil))
	o.MaxRetries = -1 // disable retries: go-redis would repeat writes that may already have run
	o.DialerRetries = 1
	o.ContextTimeoutEnabled = true
	o.PipelinePoolSize = -1 // pipelines use the same connections as other commands
	o.OnConnect = onConnect
	return o
}

// checkNode checks that a go-redis connection to addr leads to a node of the client's cluster. If the node belongs to another
// cluster, the error wraps ErrForeignNode. Any other error says why the check was not possible.
func (c *Client) checkNode(ctx context.Context, addr string, conn *redis.Conn) error {
	checkNode := c.servers.Topology.Admission().CheckNode
	if checkNode == nil {
		return nil
	}
	id, err := conn.ClusterMyID(ctx).Result()
	if err != nil && (!errors.As(err, new(redis.Error)) || redis.IsAuthError(err)) {
		return err
	}
	if redis.HasErrorPrefix(err, "BUSY ") {
		return nil // a BUSY node cannot tell its ID; accept it unchecked, so that the caller can send SCRIPT KILL or SHUTDOWN NOSAVE
	}
	return checkNode(ctx, addr, id, conn.Process)
}

// setUpNodeConn prepares a new connection for a node's client.
func (c *Client) setUpNodeConn(ctx context.Context, conn *redis.Conn, addr string, onConnect func(context.Context, *redis.Conn) error) error {
	err := c.checkNode(ctx, addr, conn)
	if onConnect != nil && (err == nil || redis.IsAuthError(err)) {
		if err = onConnect(ctx, conn); err == nil {
			// Check the node's cluster membership a second time. If the application authenticates in OnConnect, the
			// first check ran without authentication, and the server refused it.
			err = c.checkNode(ctx, addr, conn)
		}
	}
	if err != nil {
		return err
	}
	return c.allowReplicaReads(ctx, conn, addr)
}

// allowReplicaReads sends READONLY to a replica. It also sends it to each master of a cluster, because the connection
// outlasts a failover, and a master without replicas may get one later.
func (c *Client) allowReplicaReads(ctx context.Context, conn *redis.Conn, addr string) error {
	var isReplica, mayBecomeOne bool
	for _, shard := range c.SlotMap().Shards() {
		isReplica = isReplica || slices.ContainsFunc(shard.Replicas, func(n slotmap.Node) bool { return n.Addr == addr })
		mayBecomeOne = mayBecomeOne || (shard.Master.Addr == addr && shard.Master.ID != "" && c.opts.MasterName == "")
	}
	if !isReplica && !mayBecomeOne {
		return nil
	}
	return sendReadOnly(ctx, conn, isReplica)
}

// sendReadOnly sends READONLY. A refusal is an error only if it keeps a replica from serving reads.
func sendReadOnly(ctx context.Context, conn *redis.Conn, isReplica bool) error {
	err := conn.ReadOnly(ctx).Err()
	// Servers without cluster mode and some services do not know READONLY, and a user of masters may lack the permission.
	if _, refused := errors.AsType[redis.Error](err); refused && (!isReplica || strings.HasPrefix(err.Error(), "ERR")) {
		return nil
	}
	return err
}

// connectTo returns the go-redis options for the client of the node at an endpoint.
func (o *resolvedOptions) connectTo(at endpoint, dial redis.DialHook) *redis.Options {
	return &redis.Options{
		Network:             at.network,
		Addr:                at.addr,
		Protocol:            o.config.Protocol,
		Username:            o.Username,
		Password:            o.Password,
		DB:                  o.DB,
		CredentialsProvider: o.CredentialsProvider,
		ClientName:          o.ClientName,
		IdentitySuffix:      o.IdentitySuffix,
		DisableIdentity:     o.DisableIdentity,
		OnConnect:           o.OnConnect,

		AuthEmptyPassword:            o.AuthEmptyPassword,
		CredentialsProviderContext:   o.CredentialsProviderContext,
		StreamingCredentialsProvider: o.StreamingCredentialsProvider,

		DialTimeout:              orNone(o.config.DialTimeout),
		ReadTimeout:              orNone(o.config.ReadTimeout),
		WriteTimeout:             orNone(o.config.WriteTimeout),
		PoolTimeout:              o.extra.poolTimeout,
		ConnMaxIdleTime:          min(o.ConnMaxIdleTime, config.Longest),
		ConnMaxLifetime:          min(max(0, o.ConnMaxLifetime), config.Longest),
		ConnMaxLifetimeJitter:    o.extra.lifetimeJitter,
		Dialer:                   dial,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},

		OTelRecorder:              o.extra.recorder,
		PushNotificationProcessor: o.extra.pushProcessor,
	}
}
