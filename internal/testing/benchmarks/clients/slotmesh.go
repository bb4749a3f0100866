package clients

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

type slotmeshClient struct {
	goRedisService
	client *slotmesh.Client
}

// Slotmesh connects slotmesh with the defaults of NewClusterClient.
func Slotmesh(ctx context.Context, config Config) (Client, error) {
	return config.slotmeshWith(ctx, func(*slotmesh.Options) {})
}

func (config Config) slotmeshWith(ctx context.Context, change func(*slotmesh.Options)) (Client, error) {
	client, err := config.newSlotmesh(ctx, change)
	if err != nil {
		return nil, err
	}
	return slotmeshClient{goRedisService{client}, client}, nil
}

func (config Config) newSlotmesh(ctx context.Context, change func(*slotmesh.Options)) (*slotmesh.Client, error) {
	options := &redis.ClusterOptions{TLSConfig: config.TLS(), ReadTimeout: config.Timeout, WriteTimeout: config.Timeout, PoolSize: config.ownPoolSize}
	for _, addr := range config.Addrs {
		options.Addrs = append(options.Addrs, config.ProxyOf(addr))
	}
	client, err := ConnectSlotmesh(ctx, options, func(o *slotmesh.Options) {
		if config.Proxies != nil {
			o.Translate = config.ProxyOf
		}
		if config.Instrumented {
			o.Trace = slotmesh.LogTrace(slog.New(slog.NewTextHandler(io.Discard, nil)))
		}
		change(o)
	})
	if err != nil {
		return nil, err
	}
	if config.Instrumented {
		client.AddHook(goRedisHook{})
	}
	return client, nil
}

func (s slotmeshClient) Get(ctx context.Context, key string) (string, error) {
	return s.client.Get(ctx, key).Result()
}

func (s slotmeshClient) Set(ctx context.Context, key, value string) error {
	return s.client.Set(ctx, key, value, 0).Err()
}

func (s slotmeshClient) PrepareReads(keys []string) ReadCall {
	return func(ctx context.Context, visit func(key, value string)) error {
		values, err := batch.MGet(ctx, s.client, keys)
		if err != nil {
			return err
		}
		for i, key := range keys {
			value, ok := values.At(i)
			if !ok {
				return errMissing
			}
			visit(key, value)
		}
		return nil
	}
}

func (s slotmeshClient) PrepareWrites(keys, values []string, ttl time.Duration) WriteCall {
	pairs := make([]batch.Pair, len(keys))
	for i, key := range keys {
		pairs[i] = batch.Pair{Key: key, Value: values[i]}
	}
	return func(ctx context.Context) (err error) {
		if ttl > 0 {
			_, err = batch.MSetEx(ctx, s.client, pairs, ttl)
		} else {
			_, err = batch.MSet(ctx, s.client, pairs)
		}
		return err
	}
}

func (s slotmeshClient) PreparePipeline(commands []PipelineCommand, value string) WriteCall {
	return goRedisPipeline(s.client.Pipeline, commands, value)
}

func (s slotmeshClient) PrepareTransaction(commands []PipelineCommand, value string) WriteCall {
	return goRedisPipeline(s.client.TxPipeline, commands, value)
}

func (s slotmeshClient) BLPop(ctx context.Context, key string) error {
	return s.client.BLPop(ctx, 0, key).Err()
}

func (s slotmeshClient) Close() { _ = s.client.Close() }
