package clients

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/redis/rueidis"
)

// rueidisClient is rueidis without its client-side cache.
type rueidisClient struct {
	client rueidis.Client
	// multi is true if the client uses DoMulti for many keys, and not the helpers MGet and MSet.
	multi bool
}

// Rueidis connects rueidis with its default options. It uses MGet and MSet for many keys.
func Rueidis(_ context.Context, config Config) (Client, error) {
	return newRueidis(config, 0, false)
}

// RueidisMulti is like Rueidis, but uses DoMulti for many keys.
func RueidisMulti(_ context.Context, config Config) (Client, error) {
	return newRueidis(config, 0, true)
}

// RueidisDelayed is like RueidisMulti, but with a MaxFlushDelay of 20 microseconds.
func RueidisDelayed(_ context.Context, config Config) (Client, error) {
	return newRueidis(config, 20*time.Microsecond, true)
}

// RueidisOptions returns the options of rueidis, without its client-side cache.
func (config Config) RueidisOptions() rueidis.ClientOption {
	options := rueidis.ClientOption{
		InitAddress:      config.Addrs,
		TLSConfig:        config.TLS(),
		ConnWriteTimeout: config.Timeout,
		DisableCache:     true,
	}
	if dial := config.Dialer(); dial != nil {
		options.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
	}
	return options
}

func newRueidis(config Config, delay time.Duration, multi bool) (Client, error) {
	options := config.RueidisOptions()
	options.MaxFlushDelay = delay
	client, err := rueidis.NewClient(options)
	if err != nil {
		return nil, err
	}
	if config.Instrumented {
		client = hookedRueidis{client}
	}
	return &rueidisClient{client, multi}, nil
}

func (r *rueidisClient) Get(ctx context.Context, key string) (string, error) {
	return r.client.Do(ctx, r.client.B().Get().Key(key).Build()).ToString()
}

func (r *rueidisClient) Set(ctx context.Context, key, value string) error {
	return r.client.Do(ctx, r.client.B().Set().Key(key).Value(value).Build()).Error()
}

func (r *rueidisClient) PrepareReads(keys []string) ReadCall {
	if r.multi {
		return r.readWithDoMulti(keys)
	}
	return func(ctx context.Context, visit func(key, value string)) error {
		values, err := rueidis.MGet(r.client, ctx, keys)
		if err != nil {
			return err
		}
		for key, message := range values {
			value, err := message.ToString()
			if err != nil {
				return err
			}
			visit(key, value)
		}
		return nil
	}
}

func (r *rueidisClient) readWithDoMulti(keys []string) ReadCall {
	return func(ctx context.Context, visit func(key, value string)) error {
		commands := make(rueidis.Commands, len(keys))
		for i, key := range keys {
			commands[i] = r.client.B().Get().Key(key).Build()
		}
		for i, result := range r.client.DoMulti(ctx, commands...) {
			value, err := result.ToString()
			if err != nil {
				return err
			}
			visit(keys[i], value)
		}
		return nil
	}
}

func (r *rueidisClient) PrepareWrites(keys, values []string, ttl time.Duration) WriteCall {
	if r.multi || ttl > 0 { // its MSet has no time to live
		return r.writeWithDoMulti(keys, values, ttl)
	}
	pairs := make(map[string]string, len(keys))
	for i, key := range keys {
		pairs[key] = values[i]
	}
	return func(ctx context.Context) error {
		for _, err := range rueidis.MSet(r.client, ctx, pairs) {
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func (r *rueidisClient) writeWithDoMulti(keys, values []string, ttl time.Duration) WriteCall {
	return func(ctx context.Context) error {
		commands := make(rueidis.Commands, len(keys))
		for i, key := range keys {
			if set := r.client.B().Set().Key(key).Value(values[i]); ttl > 0 {
				commands[i] = set.Ex(ttl).Build()
			} else {
				commands[i] = set.Build()
			}
		}
		return firstError(r.client.DoMulti(ctx, commands...))
	}
}

func firstError(results []rueidis.RedisResult) error {
	for _, result := range results {
		if err := result.Error(); err != nil {
			return err
		}
	}
	return nil
}

func (r *rueidisClient) PreparePipeline(commands []PipelineCommand, value string) WriteCall {
	return func(ctx context.Context) error {
		built := make(rueidis.Commands, len(commands))
		for i, c := range commands {
			built[i] = r.build(c, value)
		}
		for i, reply := range r.client.DoMulti(ctx, built...) {
			if err := checkReply(commands[i].Kind, reply, len(value)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (r *rueidisClient) build(c PipelineCommand, value string) rueidis.Completed {
	b := r.client.B()
	switch c.Kind {
	case GetString:
		return b.Get().Key(c.Key).Build()
	case SetString:
		return b.Set().Key(c.Key).Value(value).Build()
	case Increment:
		return b.Incr().Key(c.Key).Build()
	case SetField:
		return b.Hset().Key(c.Key).FieldValue().FieldValue(hashField, value).Build()
	case GetFields:
		return b.Hgetall().Key(c.Key).Build()
	default:
		return b.Expire().Key(c.Key).Seconds(int64(expiry.Seconds())).Build()
	}
}

// checkReply decodes a reply into the same Go type as go-redis does. If the reply has a value, it
// also checks the size of the value.
func checkReply(kind CommandKind, reply rueidis.RedisResult, want int) (err error) {
	size := want
	switch kind {
	case GetString:
		var value string
		value, err = reply.ToString()
		size = len(value)
	case GetFields:
		var fields map[string]string
		fields, err = reply.AsStrMap()
		size = len(fields[hashField])
	case Increment, SetField:
		_, err = reply.AsInt64()
	case SetExpiry:
		_, err = reply.AsBool()
	default:
		err = reply.Error()
	}
	if err == nil && size != want {
		err = fmt.Errorf("a value has %d bytes, not %d", size, want)
	}
	return err
}

func (r *rueidisClient) BLPop(ctx context.Context, key string) error {
	return r.client.Do(ctx, r.client.B().Blpop().Key(key).Timeout(0).Build()).Error()
}

func (r *rueidisClient) Close() { r.client.Close() }
