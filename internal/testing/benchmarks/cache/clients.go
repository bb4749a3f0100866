package main

import (
	"context"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
)

type client struct {
	get   func(ctx context.Context, key string) (string, error)
	set   func(ctx context.Context, key, value string) error
	close func()
}

// A kind is one of the compared client libraries. Its function `open` returns a new client. The parameter `bytes` is
// the total cache size for all masters, or 0 for no cache.
type kind struct {
	name string
	open func(ctx context.Context, masters []string, bytes int) (client, error)
}

const uncached = " without cache"

func (k kind) hasCache() bool { return !strings.HasSuffix(k.name, uncached) }

var clients = []kind{
	{"slotmesh" + uncached, openSlotmesh}, {"slotmesh", openSlotmesh},
	{"rueidis" + uncached, openRueidis}, {"rueidis", openRueidis},
	{"go-redis" + uncached, openGoRedis}, {"go-redis", openGoRedis},
}

func openGoRedis(_ context.Context, masters []string, bytes int) (client, error) {
	opts := &redis.ClusterOptions{Addrs: masters, Protocol: 3}
	if bytes > 0 {
		opts.ClientSideCacheConfig = &redis.ClientSideCacheConfig{MaxMemoryBytes: int64(bytes / len(masters))}
	}
	return typed(redis.NewClusterClient(opts)), nil
}

func openSlotmesh(ctx context.Context, masters []string, bytes int) (client, error) {
	var cache *slotmesh.CacheOptions
	if bytes > 0 {
		cache = &slotmesh.CacheOptions{MaxBytes: int64(bytes)}
	}
	c := slotmesh.NewWith(&redis.ClusterOptions{Addrs: masters}, func(o *slotmesh.Options) { o.Cache = cache })
	if err := c.Refresh(ctx); err != nil { // connect before the measurement
		_ = c.Close()
		return client{}, err
	}
	return typed(c), nil
}

func typed(c redis.UniversalClient) client {
	return client{
		get:   func(ctx context.Context, key string) (string, error) { return c.Get(ctx, key).Result() },
		set:   func(ctx context.Context, key, value string) error { return c.Set(ctx, key, value, 0).Err() },
		close: func() { _ = c.Close() },
	}
}

func openRueidis(_ context.Context, masters []string, bytes int) (client, error) {
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: masters, CacheSizeEachConn: bytes / len(masters), DisableCache: bytes == 0})
	return client{
		get: func(ctx context.Context, key string) (string, error) {
			if bytes == 0 {
				return c.Do(ctx, c.B().Get().Key(key).Build()).ToString()
			}
			return c.DoCache(ctx, c.B().Get().Key(key).Cache(), time.Minute).ToString()
		},
		set: func(ctx context.Context, key, value string) error {
			return c.Do(ctx, c.B().Set().Key(key).Value(value).Build()).Error()
		},
		close: func() { c.Close() },
	}, err
}
