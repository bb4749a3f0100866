package slotmesh

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/config"
)

// NewClusterClient returns a client for a cluster, from the options of go-redis. To set slotmesh's own options too, use [NewWith].
//
// Most options mean the same as in go-redis. But PoolSize does not limit the connections that callers share, and a small MaxRetries
// does not shorten the wait for a failover. See https://github.com/slotmesh/slotmesh/blob/main/docs/reference/options.md#options-of-go-redis.
func NewClusterClient(opts *redis.ClusterOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewClusterClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewClient is like [NewClusterClient], but for a standalone server: see [Options.Standalone]. With a MaxRetries of -1, a call does
// not wait for a server that is down.
//
// If the server is a node of a cluster, each command goes there first, and follows MOVED and ASK. A script for the keys of another
// node fails with MOVED. If the server is a Sentinel, it gets the commands itself: to reach its master, use [NewFailoverClient].
func NewClient(opts *redis.Options) *Client {
	if opts == nil {
		panic("slotmesh: NewClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewUniversalClient chooses the kind of client as go-redis does:
//
//   - With MasterName, Addrs are Sentinels: see [NewFailoverClient].
//   - With several addresses or IsClusterMode, they are nodes of a cluster, and DB must be 0: see [NewClusterClient].
//   - One address is a standalone server without slots: see [NewClient]. Without Addrs, it is 127.0.0.1:6379.
//
// Unlike with go-redis, the one address can also be a node of a cluster. The client then uses the whole cluster.
// For proxies and tunnels, see https://github.com/slotmesh/slotmesh/blob/main/docs/reference/sentinel.md#one-address-of-any-kind.
func NewUniversalClient(opts *redis.UniversalOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewUniversalClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewFailoverClient is like [NewClusterClient], but for a master that Sentinels monitor. It replaces both NewFailoverClient and
// NewFailoverClusterClient of go-redis. With ReplicaOnly, writes still go to the master.
//
// See https://github.com/slotmesh/slotmesh/blob/main/docs/reference/sentinel.md.
func NewFailoverClient(opts *redis.FailoverOptions) *Client {
	if opts == nil {
		panic("slotmesh: NewFailoverClient: nil options")
	}
	return NewWith(opts, nil)
}

// NewWith is like [NewClusterClient], [NewClient], [NewFailoverClient] or [NewUniversalClient], depending on the type of opts.
// It passes the converted [Options] to adjust, which can set slotmesh's own options:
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
	switch from := any(opts).(type) {
	case *redis.Options:
		return newConverted(from, convertPlain(from), adjust, optionNames{"Options", "Addr", "redis.ParseURL"})
	case *redis.ClusterOptions:
		return newConverted(from, convertCluster(from), adjust, optionNames{"ClusterOptions", "Addrs", "redis.ParseClusterURL"})
	case *redis.UniversalOptions:
		return newConverted(from, convertUniversal(from), adjust, optionNames{"UniversalOptions", "Addrs", "redis.ParseURL"})
	case *redis.FailoverOptions:
		if from.MasterName == "" {
			return newInvalidClient(errNoMasterName("FailoverOptions"))
		}
		return newConverted(from, convertFailover(from), adjust, optionNames{"FailoverOptions", "SentinelAddrs", "redis.ParseFailoverURL"})
	default:
		return newWithOwn(*from.(*Options), adjust)
	}
}

// optionNames are what the caller of a constructor calls its type of options, their field for the seeds, and their parser of URLs.
type optionNames struct{ typ, addrs, parser string }

// rename makes err use these names, if it is about one field.
func (n optionNames) rename(err error) {
	if bad, ok := errors.AsType[*config.FieldError](err); ok {
		bad.Type = n.typ
		if bad.Field == "Addrs" {
			bad.Field = n.addrs
		}
	}
}

// newConverted returns the client for o, which was converted from opts.
func newConverted(opts any, o Options, adjust func(*Options), names optionNames) *Client {
	given, db := givenOptions(opts), o.DB
	if adjust != nil {
		clearChanged := watchChanges(given, o)
		adjust(&o)
		o.dropOverriddenPoolLimit()
		clearChanged(&o)
	}
	warnOfIgnored(given)
	resolved, err := o.resolve(names.parser)
	if adjust == nil { // otherwise the caller knows the names of our fields, and the invalid one may have no other
		names.rename(err)
	}
	var c *Client
	if err := cmp.Or(checkDatabase(opts, db, o.DB), err); err != nil {
		c = newInvalidClient(err)
	} else {
		c = newClient(resolved)
	}
	c.given = given
	return c
}

// newWithOwn gives our own options the defaults of NewWith. The parameters of a URL that go-redis has too count as its options.
func newWithOwn(o Options, adjust func(*Options)) *Client {
	o.Addrs = slices.Clone(o.Addrs)
	given := o.extra.fromURL
	given.MinRetryBackoff, given.MaxRetryBackoff = o.Retry.MinBackoff, o.Retry.MaxBackoff
	o.adoptLimits(given)
	o.extra.ownOptions = true
	if o.Standalone {
		o.extra.forPlainServer(given.MaxRetries, given.DialerRetries)
	}
	if adjust == nil {
		adjust = func(*Options) {} // the fields of o override the given ones, as if this function had set them
	}
	return newConverted(&given, o, adjust, optionNames{parser: "ParseURL"})
}

// newInvalidClient returns a client whose commands and subscriptions all return err.
func newInvalidClient(err error) *Client {
	err = &invalidOptionsError{err}
	valid, _ := Options{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, err }}.resolve("")
	c := newClient(valid)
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
