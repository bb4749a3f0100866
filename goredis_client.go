package slotmesh

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// NewClusterClient returns a client for a cluster, from the options of go-redis. To set what these lack, such as a [Trace] or
// [Limits], use [NewWith].
//
// The client does not connect before the first command, so a service may start before its cluster. If an option is invalid,
// every command returns an error that names it. To notice either at the start, call [Client.Ready]. Nil options cause a panic.
//
// Most options keep their meaning. But callers share a few connections to each node, so PoolSize does not limit those, and
// small retry counts do not shorten the wait for a failover: see [Retry]. docs/reference/options.md describes every field.
func NewClusterClient(opts *redis.ClusterOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewClusterClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewClient is like [NewClusterClient], but for one server. There are no slots: see [Options.Standalone]. The server may also
// be a Sentinel or a node of a cluster. All commands go to that node first, and follow its redirections.
//
// With a MaxRetries of -1, a call does not wait for a server that is down. docs/reference/options.md describes every field.
func NewClient(opts *redis.Options) *Client {
	if opts == nil {
		panic("slotmesh: NewClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewUniversalClient chooses the kind of client as go-redis does:
//
//   - With MasterName, Addrs are Sentinels: see [NewFailoverClient].
//   - With several addresses or IsClusterMode, they are nodes of a cluster, and DB is ignored: see [NewClusterClient].
//   - One address is a plain server without slots: see [NewClient]. Without Addrs, it is 127.0.0.1:6379.
//
// Unlike with go-redis, the one address may also be a node of a cluster. The client then uses the whole cluster.
// docs/reference/sentinel.md says how it treats proxies and tunnels.
func NewUniversalClient(opts *redis.UniversalOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewUniversalClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewFailoverClient is like [NewClusterClient], but for a master that Sentinels monitor. It replaces both NewFailoverClient and
// NewFailoverClusterClient of go-redis. With ReplicaOnly, writes still go to the master.
//
// docs/reference/options.md describes every field, and docs/reference/sentinel.md how the client follows a failover.
func NewFailoverClient(opts *redis.FailoverOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewFailoverClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewWith is like [NewClusterClient], [NewClient], [NewFailoverClient] or [NewUniversalClient], depending on the type of opts.
// It passes the converted [Options] to adjust, which may set what go-redis lacks:
//
//	client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: addrs}, func(o *slotmesh.Options) {
//		o.Trace = slotmesh.LogTrace(slog.Default())
//		o.Retry.MaxWait = 30 * time.Second
//	})
//
// Set single fields: replacing a whole struct discards what opts and this constructor have put there. adjust may be nil.
//
// opts may also be [Options], such as those from [ParseURL]. Their zero fields get the defaults of NewClusterClient.
func NewWith[T redis.Options | redis.ClusterOptions | redis.FailoverOptions | redis.UniversalOptions | Options](opts *T, adjust func(*Options)) *Client {
	if opts == nil {
		panic("slotmesh: NewWith: nil options")
	}
	if own, ok := any(opts).(*Options); ok {
		return newWithOwn(*own, adjust)
	}
	var o Options
	var names []string // pairs of our name and that of go-redis; the last pair is for the parser of URLs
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
		names = names[len(names)-2:] // the caller knows the names of our fields, and the invalid one may have no other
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

// newWithOwn treats the fields that are set in own as if the function of NewWith had set them.
func newWithOwn(own Options, adjust func(*Options)) *Client {
	from := &redis.ClusterOptions{
		PoolSize: own.fromURL.poolSize, MaxActiveConns: own.fromURL.maxActiveConns, ContextTimeoutEnabled: own.fromURL.contextTimeout,
	}
	return NewWith(from, func(o *Options) {
		own.Addrs, own.profile = slices.Clone(own.Addrs), o.profile
		own.DialTimeout, own.WriteGrace = cmp.Or(own.DialTimeout, o.DialTimeout), cmp.Or(own.WriteGrace, o.WriteGrace)
		*o = own
		if adjust != nil {
			adjust(o)
		}
	})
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
