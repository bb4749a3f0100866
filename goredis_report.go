package slotmesh

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/routing"
)

// This file serves Client.Options. No behaviour of the client depends on it.

// Options reports the client's settings in the type of go-redis, unlike [Client.RedisOptions], which configures another
// client, and the type [Options]. The result is a copy, so changing it has no effect.
//
// The fields that were given to a constructor such as NewClusterClient come back, even those without an effect. The others
// have the defaults of this client. The copy includes the password. A negative limit or timeout means "switched off".
// Options that redis.ClusterOptions does not have, such as Zone, are left out.
// If you have set [Limits.Watching] to a limit other than its default, the field PoolSize reports that limit.
func (c *Client) Options() *redis.ClusterOptions {
	o, cfg := c.opts.asClusterOptions(), c.opts.config
	o.Protocol, o.MaxRedirects = cfg.Protocol, orNone(cfg.Retry.MaxRedirects)
	o.DialTimeout, o.ReadTimeout, o.WriteTimeout = orNone(cfg.DialTimeout), orNone(cfg.ReadTimeout), orNone(cfg.WriteTimeout)
	o.MinRetryBackoff, o.MaxRetryBackoff = orNone(cfg.Retry.MinBackoff), orNone(cfg.Retry.MaxBackoff)
	if c.given != nil {
		for field, value := range reflect.ValueOf(c.given).Elem().Fields() {
			if !value.IsZero() {
				reflect.ValueOf(o).Elem().FieldByIndex(field.Index).Set(value)
			}
		}
	}
	return o
}

// givenOptions returns the fields that the user has set in the options of go-redis, for Client.Options.
func givenOptions(from any) *redis.ClusterOptions {
	if plain, ok := from.(*redis.Options); ok {
		from = new(plainWithoutDefaults(*plain))
	}
	given := withoutDefaults(*sharedFields(from))
	given.Addrs = nil // the client's own list has one valid address in each element
	return &given
}

// watchChanges returns a function that clears those given fields which the function of NewWith has overridden. That function
// assigns to plain fields, so only a comparison shows what it has set.
func watchChanges(given *redis.ClusterOptions, before Options) (clearChanged func(after *Options)) {
	before.Limits.Watching = before.extra.watching // in a URL, max_watching may already have overridden pool_size
	was := reflect.ValueOf(before.asClusterOptions()).Elem()
	return func(after *Options) {
		is := reflect.ValueOf(after.asClusterOptions()).Elem()
		for field, value := range reflect.ValueOf(given).Elem().Fields() {
			if i := field.Index[0]; field.IsExported() && !reflect.DeepEqual(was.Field(i).Interface(), is.Field(i).Interface()) {
				value.SetZero()
			}
		}
	}
}

// asClusterOptions returns the options of go-redis that have the same effect as o.
func (o *Options) asClusterOptions() *redis.ClusterOptions {
	var poolSize int // MaxActiveConns would limit more than Watch
	if n := o.Limits.Watching; n > 0 && n != config.DefaultMaxDedicated && n != o.extra.maxActive {
		poolSize = n
	}
	cache, cacheable := goRedisCache(o.Cache)
	return &redis.ClusterOptions{
		Addrs:        slices.Clone(o.Addrs),
		ClusterSlots: o.ClusterSlots,
		NewClient:    o.extra.newNodeClient,

		OTelRecorder:              o.extra.recorder,
		PushNotificationProcessor: o.extra.pushProcessor,

		Username:                     o.Username,
		Password:                     o.Password,
		AuthEmptyPassword:            o.AuthEmptyPassword,
		CredentialsProvider:          o.CredentialsProvider,
		CredentialsProviderContext:   o.CredentialsProviderContext,
		StreamingCredentialsProvider: o.StreamingCredentialsProvider,

		ClientName:      o.ClientName,
		IdentitySuffix:  o.IdentitySuffix,
		DisableIdentity: o.DisableIdentity,
		OnConnect:       o.OnConnect,
		Protocol:        o.Protocol,
		TLSConfig:       o.TLSConfig,
		Dialer:          o.Dialer,

		DialTimeout:                o.DialTimeout,
		ReadTimeout:                o.ReadTimeout,
		WriteTimeout:               o.WriteTimeout,
		ConnMaxIdleTime:            min(o.ConnMaxIdleTime, config.Longest),
		ConnMaxLifetime:            min(max(0, o.ConnMaxLifetime), config.Longest),
		ConnMaxLifetimeJitter:      o.extra.lifetimeJitter,
		PoolSize:                   poolSize,
		MaxActiveConns:             o.extra.maxActive,
		PoolTimeout:                o.extra.poolTimeout,
		ContextTimeoutEnabled:      o.endsAtDeadlines(),
		ClusterStateReloadInterval: min(o.RefreshInterval, config.Longest),

		MaxRedirects:    o.Retry.MaxRedirects,
		MaxRetries:      -1, // switches off the retries of go-redis; this client retries according to Options.Retry
		MinRetryBackoff: o.Retry.MinBackoff,
		MaxRetryBackoff: o.Retry.MaxBackoff,

		ReadOnly:                o.ReadFrom != ReadMaster,
		RouteByLatency:          o.ReadFrom == ReadNearest,
		RouteByLatencyTolerance: min(o.RouteByLatencyTolerance, config.Longest),
		RouteRandomly:           o.ReadFrom == routing.ReadRandom,
		AutoPipelineOptions:     o.AutoPipelineOptions,
		ClientSideCacheConfig:   cache,
		ClientSideCacheable:     cacheable,
	}
}

// goRedisCache converts CacheOptions to the cache settings of go-redis. It returns nil unless PerMaster is set,
// because go-redis supports only per-master limits.
func goRedisCache(c *CacheOptions) (_ *redis.ClientSideCacheConfig, cacheable redis.CacheablePredicate) {
	if c == nil || !c.PerMaster {
		return nil, nil
	}
	if c.Cacheable != nil || len(c.Prefixes) > 0 {
		cacheable = func(command string, keys []string) bool {
			return !slices.ContainsFunc(keys, func(key string) bool {
				hasPrefix := slices.ContainsFunc(c.Prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
				return (len(c.Prefixes) > 0 && !hasPrefix) || (c.Cacheable != nil && !c.Cacheable(command, key))
			})
		}
	}
	return &redis.ClientSideCacheConfig{MaxEntries: c.MaxEntries, MaxMemoryBytes: max(0, c.MaxBytes), MaxStaleness: max(0, c.MaxAge)}, cacheable
}

// orNone converts a resolved limit for go-redis, in which 0 selects a default.
func orNone[T int | time.Duration](limit T) T { return cmp.Or(limit, -1) }
