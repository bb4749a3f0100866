package simulation

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// A client sends a command, and returns the text of the reply. For an array, that is its last element. For null, it is "".
type client func(ctx context.Context, args ...string) (string, error)

// A connector returns a client with default options. With `replicas`, the client reads from replicas.
type connector func(t *clustertest.Sim, cfg clustertest.Config, replicas bool) client

var connectors = map[string]connector{
	"slotmesh": func(t *clustertest.Sim, cfg clustertest.Config, replicas bool) client {
		return likeGoRedis(t, slotmesh.NewUniversalClient(universalOptions(t, cfg, replicas)))
	},
	"go-redis": func(t *clustertest.Sim, cfg clustertest.Config, replicas bool) client {
		return likeGoRedis(t, redis.NewUniversalClient(universalOptions(t, cfg, replicas)))
	},
	"rueidis": connectRueidis,
	"redigo":  connectRedigo,
}

func masterName(cfg clustertest.Config) string {
	if cfg.Sentinels > 0 {
		return "mymaster"
	}
	return ""
}

func universalOptions(t *clustertest.Sim, cfg clustertest.Config, replicas bool) *redis.UniversalOptions {
	return &redis.UniversalOptions{Addrs: t.Addrs(), Dialer: t.Dialer, MasterName: masterName(cfg), ReadOnly: replicas}
}

func likeGoRedis(t *clustertest.Sim, c redis.UniversalClient) client {
	c.AddHook(t.Hook())
	t.Cleanup(func() { _ = c.Close() })
	return func(ctx context.Context, args ...string) (string, error) {
		var words []any
		for _, arg := range args {
			words = append(words, arg)
		}
		reply, err := c.Do(ctx, words...).Result()
		if errors.Is(err, redis.Nil) {
			return "", nil
		}
		return textOf(reply), err
	}
}

func connectRueidis(t *clustertest.Sim, cfg clustertest.Config, replicas bool) client {
	return connectRueidisWith(t, cfg, replicas, false)
}

func connectRueidisWith(t *clustertest.Sim, cfg clustertest.Config, replicas, disableAutoPipelining bool) client {
	opts := rueidis.ClientOption{
		DisableAutoPipelining: disableAutoPipelining,
		InitAddress:           t.Addrs(), Sentinel: rueidis.SentinelOption{MasterSet: masterName(cfg)},
		DialCtxFn: func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return t.Dialer(ctx, "tcp", addr)
		},
	}
	if replicas {
		// rueidis keeps the connection to the seed that answers first, and sends no READONLY on it. With a replica among
		// the seeds, the order of goroutines would decide whether that replica serves reads.
		opts.InitAddress = opts.InitAddress[:1]
		opts.SendToReplicas = func(cmd rueidis.Completed) bool { return cmd.IsReadOnly() }
	}
	c, err := rueidis.NewClient(opts)
	for err != nil && t.Context().Err() == nil { // a process can start during a fault
		time.Sleep(time.Second)
		c, err = rueidis.NewClient(opts)
	}
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return func(ctx context.Context, args ...string) (string, error) {
		key := 1
		if args[0] == "EVAL" {
			key = 3
		}
		builder := c.B().Arbitrary(args[:key]...).Keys(args[key]).Args(args[key+1:]...)
		build := builder.Build
		if slices.Contains([]string{"GET", "LINDEX"}, args[0]) {
			build = builder.ReadOnly
		} else if slices.Contains([]string{"BRPOP", "BLMOVE"}, args[0]) {
			build = builder.Blocking
		}
		reply, err := c.Do(ctx, build()).ToAny()
		if rueidis.IsRedisNil(err) {
			return "", nil
		}
		return textOf(reply), err
	}
}

// connectRedigo serves only a plain server.
func connectRedigo(t *clustertest.Sim, _ clustertest.Config, _ bool) client {
	pool := &redigo.Pool{MaxIdle: 4, DialContext: func(ctx context.Context) (redigo.Conn, error) {
		return redigo.DialContext(ctx, "tcp", t.Addrs()[0], redigo.DialContextFunc(t.Dialer), redigo.DialReadTimeout(5*time.Second))
	}}
	t.Cleanup(func() { _ = pool.Close() })
	return func(_ context.Context, args ...string) (string, error) {
		conn := pool.Get()
		defer conn.Close()
		reply, err := conn.Do(args[0], redigo.Args{}.AddFlat(args[1:])...)
		return textOf(reply), err
	}
}

func textOf(reply any) string {
	switch reply := reply.(type) {
	case nil:
		return ""
	case []byte:
		return string(reply)
	case []any:
		return textOf(reply[len(reply)-1])
	}
	return fmt.Sprint(reply)
}
