package slotmesh

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"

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
// Some errors name a field of slotmesh.Options that the options of go-redis lack, such as a limit. To set it, use NewWith.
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
//	DialTimeout, WriteTimeout, ConnMaxIdleTime, ConnMaxLifetime, ConnMaxLifetimeJitter
//	ReadTimeout                       is also the longest pause of a node that calls wait for: see Retry.MaxWait
//	MaxActiveConns, PoolSize          limit the calls of Watch on each node, if they are set: Limits.Watching.
//	                                  MaxActiveConns also limits blocking calls, and all other calls with a connection of
//	                                  their own together, unless you set Limits.Watching or Limits.Blocked. PoolSize can
//	                                  raise Limits.Blocked
//	PoolTimeout                       a call waits at these limits for up to four times this long, as in go-redis. So
//	                                  does a call without a deadline at a busy node
//	AutoPipelineOptions
//	ContextTimeoutEnabled             a write does not wait beyond its deadline. WriteGrace, which is 100 ms here,
//	                                  then applies only to cancelled contexts
//	MaxRedirects                      limits redirections only: Retry.MaxRedirects. Retries have a limit of their own
//	MinRetryBackoff, MaxRetryBackoff  Retry.MinBackoff and Retry.MaxBackoff
//	MaxRetries, DialerRetries, DialerRetryTimeout, DialerRetryBackoff
//	                                  raise Retry.MaxWait, if go-redis would try for more than 4 s. Small values change
//	                                  nothing, because a failover takes longer: but see NewClient
//	ClusterStateReloadInterval        RefreshInterval
//	ReadOnly                          PreferReplica
//	RouteByLatency                    ReadNearest, with RouteByLatencyTolerance
//	RouteRandomly                     ReadRandom
//	ClientSideCacheConfig, ClientSideCacheTrackingMode, ClientSideCacheable
//	                                  Cache, with limits per master. Without MaxStaleness, Cache.MaxAge has its default
//	NewClient                         is called before the first connection to a node. All connections obey the address,
//	                                  Dialer, TLSConfig, credentials, OnConnect and DB of the returned client, and all calls
//	                                  ask its Limiter. Its other options and its hooks apply only where you use it, as in
//	                                  ForEachMaster
//	OTelRecorder                      gets the duration and the error of each command and pipeline, but no ConnInfo.
//	                                  For connections, retries and pub/sub, use the module otel or Stats
//	PushNotificationProcessor         its handlers get the messages that OnConnect has asked for, as with CLIENT TRACKING.
//	                                  They run concurrently, and their NotificationHandlerContext is empty
//
// These fields have no effect, because the client does not need them:
//
//	PoolFIFO, MinIdleConns, MaxIdleConns, MaxConcurrentDials, ConnMaxLifetimeReapInterval, PipelinePoolSize,
//	PipelineMinIdleConns
//	                                  callers share a few connections to each node
//	ReadBufferSize, WriteBufferSize, PipelineReadBufferSize, PipelineWriteBufferSize
//	                                  buffers have the size that the data needs
//	FailingTimeoutSeconds             the client sends probes to a node that fails: see Breaker
//	DisableRoutingPolicies, CommandMetadata, ShardPicker
//	                                  the client has its own routing, and asks the server about new commands. A ShardPicker
//	                                  or overrides of the metadata cause a warning in slog.Default
//	ClientSideCacheStrategy, ClientSideCacheRefreshOnInvalidate, ClientSideCacheCoalesceMisses,
//	ClientSideCacheInvalidationBatchWindow
//	                                  invalidations apply at once, and the next callers of the key share one read
//	MaintNotificationsConfig          the client does not ask for these notices, so it meets a maintenance as a failover
//	UnstableResp3                     it has no effect in go-redis either
func NewClusterClient(opts *redis.ClusterOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewClusterClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewClient creates a client for one server. There are no slots: see Options.Standalone. The server may also be a Sentinel
// or a node of a cluster. All commands go to that node first, and follow its redirections.
//
// The options mean the same as those of NewClusterClient, with these additions:
//
//	Addr, Network, DB  as in go-redis. An address that begins with a slash is a Unix socket
//	MaxRetries         -1: a call does not wait for a server that is down, unless DialerRetries is set above 1.
//	                   After ten failed dials per processor, calls then fail without dialling until a probe finds the
//	                   server. It is probed about twice per second. A call still waits for a server that only pauses
//	Limiter            is asked once for each command or pipeline of this client, also if the cache answers
//	ClientSideCache    switches the built-in cache on. The given cache stays empty
//	NodeAddress        no effect: it only serves MaintNotificationsConfig
func NewClient(opts *redis.Options) *Client {
	if opts == nil {
		panic("slotmesh: NewClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewUniversalClient chooses the kind of client as go-redis does:
//
//   - With MasterName, Addrs are Sentinels: see NewFailoverClient.
//   - With several addresses or IsClusterMode, they are nodes of a cluster, and DB is ignored: see NewClusterClient.
//   - One address is a plain server without slots: see NewClient. Without Addrs, it is 127.0.0.1:6379.
//
// Unlike with go-redis, the one address may also be a node of a cluster. The client then uses the whole cluster. An address
// that accepts keys of all slots in one command is still a plain server, as with Envoy, Dragonfly and miniredis. If the address
// leads only to the master of the only shard, the client keeps it in place of the address that the master announces.
func NewUniversalClient(opts *redis.UniversalOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewUniversalClient: nil options")
	}
	return NewWith(opts, nil)
}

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
	return NewWith(opts, nil)
}

// NewWith is like NewClient, NewClusterClient, NewFailoverClient or NewUniversalClient, depending on the type of opts.
// It passes the converted options to adjust, which may set what go-redis lacks, such as Trace or Limits. adjust may be
// nil.
func NewWith[T redis.Options | redis.ClusterOptions | redis.FailoverOptions | redis.UniversalOptions](opts *T, adjust func(*Options)) *Client {
	if opts == nil {
		panic("slotmesh: NewWith: nil options")
	}
	var o Options
	var names []string // pairs of our name and that of go-redis
	switch from := any(opts).(type) {
	case *redis.Options:
		o, names = convertPlain(from), []string{"Options.Addrs", "Options.Addr", "ParseURL", "redis.ParseURL"}
	case *redis.ClusterOptions:
		o, names = convertCluster(from), []string{"Options.", "ClusterOptions.", "ParseURL", "redis.ParseClusterURL"}
	case *redis.UniversalOptions:
		o, names = convertUniversal(from), []string{"Options.", "UniversalOptions.", "ParseURL", "redis.ParseURL"}
	case *redis.FailoverOptions:
		if from.MasterName == "" {
			return newInvalidClient(errNoMasterName("FailoverOptions"))
		}
		o = convertFailover(from)
		names = []string{"Options.Addrs", "FailoverOptions.SentinelAddrs", "Options.", "FailoverOptions.", "ParseURL", "redis.ParseFailoverURL"}
	}
	given, converted, before := givenOptions(opts), o, o.asClusterOptions()
	if adjust != nil {
		adjust(&o)
		names = nil // the caller knows our names, and the invalid field may have no other
	}
	o.completeProfile(&converted)
	if adjust != nil {
		clearChanged(given, before, o.asClusterOptions())
	}
	warnOfIgnored(given, opts, &o)
	var c *Client
	if _, err := o.withDefaults(); err != nil {
		c = newInvalidClient(errors.New(strings.NewReplacer(names...).Replace(err.Error())))
	} else {
		c = mustClient(o)
	}
	c.given = given
	return c
}

// warnOfIgnored logs the given options that have no effect, although they say where data should go.
func warnOfIgnored(given *redis.ClusterOptions, opts any, o *Options) {
	warn := func(option, effect string) {
		slog.Warn("slotmesh: an option has no effect", "option", option, "instead", effect)
	}
	if given.ShardPicker != nil {
		warn("ShardPicker", "a command without keys runs at any master: use MasterForKey to choose one")
	}
	if given.CommandMetadata != nil && len(given.CommandMetadata.Overrides) > 0 {
		warn("CommandMetadata.Overrides", "the client's own table decides where a command runs: use ClientSideCacheable to keep it from the cache")
	}
	if universal, ok := opts.(*redis.UniversalOptions); ok && universal.DB != 0 && o.DB == 0 {
		warn("UniversalOptions.DB", "a cluster client uses database 0, as in go-redis: set slotmesh.Options.DB with NewWith")
	}
}

// mustClient returns a client that connects only at its first command. It panics if the options are invalid.
func mustClient(o Options) *Client {
	o.profile.lazy, o.profile.anyServer = true, true
	c, err := newClient(context.Background(), o)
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
	c.setFacade(func() (net.Conn, error) { return nil, err })
	return c
}

// An invalidOptionsError is the error of all commands of a client whose options are invalid.
type invalidOptionsError struct{ err error }

func (e *invalidOptionsError) Error() string { return e.err.Error() }
func (e *invalidOptionsError) Unwrap() error { return e.err }

// Permanent tells package routing that further attempts to load the slot map will fail too.
func (*invalidOptionsError) Permanent() bool { return true }
