package slotmesh

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// NewClusterClient creates a client from the options of go-redis's ClusterClient. If an option is invalid, every
// command returns an error that names the option. As with go-redis, nil options cause a panic.
//
// The client does not connect before the first command, so a service may start before its cluster. Commands wait
// for the cluster as long as their context and Retry.MaxWait allow.
//
// Blanks around a seed are ignored, and an element of Addrs may list several seeds with commas. As in go-redis, a
// malformed seed does no harm if there is a valid one.
//
// Some errors name a field of slotmesh.Options that the options of go-redis lack, such as a limit. To set it, use
// FromClusterOptions and New.
//
// You can reuse the options of a go-redis client: NewClusterClient(old.Options()). The defaults of go-redis are
// then replaced by those of slotmesh. For example, MaxRedirects becomes 5 instead of 3. This also happens if you wrote
// the 3 yourself, because go-redis does not record that. To keep such a value, pass options that go-redis has never seen.
//
// Most fields have their usual meaning. Where Options uses a different name, it is shown on the right:
//
//	Addrs, ClusterSlots, Dialer, OnConnect, TLSConfig, Protocol, ClientName
//	Username, Password, AuthEmptyPassword
//	CredentialsProvider, CredentialsProviderContext, StreamingCredentialsProvider
//	DisableIdentity, DisableIndentity, IdentitySuffix
//	DialTimeout, ReadTimeout, WriteTimeout, ConnMaxIdleTime, ConnMaxLifetime, ConnMaxLifetimeJitter
//	MaxActiveConns, PoolSize          limit the calls of Watch on each node, if they are set: Limits.Watching
//	PoolTimeout                       a call waits at that limit for up to four times this long, as in go-redis
//	AutoPipelineOptions
//	ContextTimeoutEnabled             a write does not wait beyond its deadline. WriteGrace, which is 100 ms here,
//	                                  then applies only to cancelled contexts
//	MaxRedirects                      limits redirections only: Retry.MaxRedirects. Retries have a limit of their own
//	MinRetryBackoff, MaxRetryBackoff  Retry.MinBackoff and Retry.MaxBackoff
//	ClusterStateReloadInterval        RefreshInterval
//	ReadOnly                          PreferReplica
//	RouteByLatency                    ReadNearest, with RouteByLatencyTolerance
//	RouteRandomly                     ReadRandom
//	ClientSideCacheConfig, ClientSideCacheTrackingMode, ClientSideCacheable
//	                                  Cache, with limits per master. Without MaxStaleness, Cache.MaxAge has its default
//	NewClient                         creates the clients for single nodes, such as those of ForEachMaster. The
//	                                  commands of this client itself do not use them
//
// These fields have no effect, because the client does not need them:
//
//	PoolFIFO, MinIdleConns, MaxIdleConns, MaxConcurrentDials, ConnMaxLifetimeReapInterval, PipelinePoolSize,
//	PipelineMinIdleConns
//	                                  callers share a few connections to each node
//	ReadBufferSize, WriteBufferSize, PipelineReadBufferSize, PipelineWriteBufferSize
//	                                  buffers have the size that the data needs
//	MaxRetries, DialerRetries, DialerRetryTimeout, DialerRetryBackoff
//	                                  Options.Retry limits all retries, including those of connections
//	FailingTimeoutSeconds             the client sends probes to a node that fails: see Breaker
//	DisableRoutingPolicies, CommandMetadata, ShardPicker
//	                                  the client has its own routing
//	ClientSideCacheStrategy, ClientSideCacheRefreshOnInvalidate, ClientSideCacheCoalesceMisses,
//	ClientSideCacheInvalidationBatchWindow
//	                                  invalidations apply at once, and the next callers of the key share one read
//	PushNotificationProcessor, MaintNotificationsConfig
//	                                  the client ignores push messages, except those of pub/sub and of its cache
//	OTelRecorder                      Options.Trace, Stats and the module otel replace it
//	UnstableResp3                     it has no effect in go-redis either
func NewClusterClient(opts *redis.ClusterOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewClusterClient: nil options")
	}
	return newLazyClient(convertWithGrace(opts), "Options.", "ClusterOptions.", "ParseURL", "redis.ParseClusterURL")
}

// NewUniversalClient is like NewClusterClient, but also works with one standalone server. The same program can
// therefore use a cluster in production, and a plain server on a laptop or in CI.
//
// The client applies the rules of a cluster even to a standalone server. For example, a command with keys in several
// slots is split or rejected.
//
// A standalone server is accepted only if Addrs has a single address and IsClusterMode is not set. Without Addrs, that
// address is 127.0.0.1:6379.
//
// DB selects the database of a standalone server. As in go-redis, DB is ignored if Addrs has several addresses or if
// IsClusterMode is set.
//
// If MasterName is set, Addrs are Sentinels, and the client is that of NewFailoverClient.
func NewUniversalClient(opts *redis.UniversalOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewUniversalClient: nil options")
	}
	names := []string{"Options.", "UniversalOptions.", "ParseURL", "redis.ParseURL"}
	with := *opts // a copy, because the methods Failover and Cluster change the options
	if opts.MasterName != "" {
		return newLazyClient(convertFailover(with.Failover()), names...)
	}
	o := convertWithGrace(with.Cluster())
	if o.AllowStandalone = len(o.Addrs) == 1 && len(opts.Addrs) <= 1 && !opts.IsClusterMode; o.AllowStandalone {
		o.DB = opts.DB
	}
	return newLazyClient(o, names...)
}

// convertWithGrace converts the options of a program that was written for go-redis. go-redis reads the reply to a sent
// command even after the context has ended, so such programs take a context's error to mean that nothing has happened.
func convertWithGrace(from *redis.ClusterOptions) Options {
	o := convert(from)
	o.WriteGrace, o.strictDeadlines = 100*time.Millisecond, from.ContextTimeoutEnabled
	return o
}

// newLazyClient returns a client that does not use the network before the first command. If an option is invalid, the
// error has the names of go-redis, because the caller has not used ours. `names` are pairs of our name and theirs.
func newLazyClient(o Options, names ...string) *Client {
	if _, err := o.withDefaults(); err != nil {
		return newInvalidClient(errors.New(strings.NewReplacer(names...).Replace(err.Error())))
	}
	return mustClient(o)
}

// mustClient returns a client that connects only at its first command. It panics if the options are invalid.
func mustClient(o Options) *Client {
	c, err := newClient(context.Background(), o, true)
	if err != nil {
		panic(err)
	}
	return c
}

// newInvalidClient returns a client whose commands and subscriptions all return err.
func newInvalidClient(err error) *Client {
	err = &invalidOptionsError{err}
	c := mustClient(Options{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, err },
	})
	_ = c.facade.Close()
	c.facade = newFacade(&c.hooks, func() (net.Conn, error) { return nil, err })
	c.Cmdable = c.facade
	return c
}

// An invalidOptionsError is the error of all commands of a client whose options are invalid.
type invalidOptionsError struct{ err error }

func (e *invalidOptionsError) Error() string { return e.err.Error() }
func (e *invalidOptionsError) Unwrap() error { return e.err }

// Permanent tells package routing that further attempts to load the slot map will fail too.
func (*invalidOptionsError) Permanent() bool { return true }

// NewFailoverClient creates a client for a master that Sentinels monitor. It replaces both NewFailoverClient and
// NewFailoverClusterClient of go-redis. Options.MasterName describes how the client works with Sentinels.
//
// The options mean the same as those of NewClusterClient, with these additions:
//
//	MasterName, SentinelAddrs, SentinelUsername, SentinelPassword, SentinelAuthEmptyPassword, DB
//	ReplicaOnly              PreferReplica. Unlike with go-redis, writes go to the master
//	UseDisconnectedReplicas  no effect: a replica without a link gets reads if no server is more current
//	OnConnect                does not run on connections to Sentinels
func NewFailoverClient(opts *redis.FailoverOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewFailoverClient: nil options")
	}
	if opts.MasterName == "" {
		return newInvalidClient(errNoMasterName("FailoverOptions"))
	}
	return newLazyClient(convertFailover(opts), "Options.Addrs", "FailoverOptions.SentinelAddrs", "Options.", "FailoverOptions.",
		"ParseURL", "redis.ParseFailoverURL")
}

func convertFailover(from *redis.FailoverOptions) Options {
	o := convertWithGrace(&redis.ClusterOptions{
		Addrs: from.SentinelAddrs,

		Username:                     from.Username,
		Password:                     from.Password,
		AuthEmptyPassword:            from.AuthEmptyPassword,
		CredentialsProvider:          from.CredentialsProvider,
		CredentialsProviderContext:   from.CredentialsProviderContext,
		StreamingCredentialsProvider: from.StreamingCredentialsProvider,

		ClientName:     from.ClientName,
		IdentitySuffix: from.IdentitySuffix,
		//lint:ignore SA1019 old code may still set the misspelt field
		DisableIdentity: from.DisableIdentity || from.DisableIndentity,
		OnConnect:       from.OnConnect,
		Protocol:        from.Protocol,
		TLSConfig:       from.TLSConfig,
		Dialer:          from.Dialer,

		DialTimeout:           from.DialTimeout,
		ReadTimeout:           from.ReadTimeout,
		WriteTimeout:          from.WriteTimeout,
		ContextTimeoutEnabled: from.ContextTimeoutEnabled,
		ConnMaxIdleTime:       from.ConnMaxIdleTime,
		ConnMaxLifetime:       from.ConnMaxLifetime,
		ConnMaxLifetimeJitter: from.ConnMaxLifetimeJitter,
		MaxActiveConns:        from.MaxActiveConns,
		PoolSize:              from.PoolSize,
		PoolTimeout:           from.PoolTimeout,
		MinRetryBackoff:       from.MinRetryBackoff,
		MaxRetryBackoff:       from.MaxRetryBackoff,

		ReadOnly:                from.ReplicaOnly,
		RouteByLatency:          from.RouteByLatency,
		RouteByLatencyTolerance: from.RouteByLatencyTolerance,
		RouteRandomly:           from.RouteRandomly,

		AutoPipelineOptions:         from.AutoPipelineOptions,
		ClientSideCacheConfig:       from.ClientSideCacheConfig,
		ClientSideCacheTrackingMode: from.ClientSideCacheTrackingMode,
		ClientSideCacheable:         from.ClientSideCacheable,
	})
	o.MasterName, o.DB = from.MasterName, from.DB
	o.SentinelUsername, o.SentinelPassword = from.SentinelUsername, from.SentinelPassword
	o.sentinelAuthEmptyPassword = from.SentinelAuthEmptyPassword
	return o
}
