//go:build integration

package slotmesh

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/push"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/config"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

// Programs rely on the values that their options have led to, so a changed line of the file is a change of behaviour.
func TestResolvedOptionsStayTheSame(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // the default of PoolSize depends on it

	seed := []string{"127.0.0.1:1"} // never dialled
	onConnect := func(context.Context, *redis.Conn) error { return nil }
	own := func(o Options) *resolvedOptions {
		o.Addrs = seed
		c := NewWith(&o, nil)
		defer c.Close()
		return c.opts
	}
	goRedis := func(c *Client) *resolvedOptions {
		defer c.Close()
		return c.opts
	}
	var got strings.Builder
	for _, c := range []struct {
		name string
		*resolvedOptions
	}{
		{"NewWith", own(Options{})},
		{"NewWith, all off", own(Options{
			DialTimeout: -1, ReadTimeout: -1, WriteGrace: -1, ConnMaxIdleTime: -1, ConnMaxLifetime: -1, RefreshInterval: -1,
			NewClusterAfter: -1, DisableIdentity: true, SkipClusterCheck: true,
			Retry: Retry{Budget: -1, OutageWait: -1}, Breaker: Breaker{-1, -1}, Limits: Limits{-1, -1, -1, -1, -1, -1, -1, -1},
		})},
		{"NewWith, all set", own(Options{
			AllowStandalone: true, DB: 1, Protocol: 2, Username: "user", AuthEmptyPassword: true, ClientName: "name", IdentitySuffix: "shop",
			DialTimeout: time.Minute, ReadTimeout: 2 * time.Minute, WriteTimeout: math.MaxInt64, WriteGrace: 3 * time.Minute,
			ConnMaxIdleTime: 1, ConnMaxLifetime: time.Hour, RefreshInterval: 4 * time.Minute, NewClusterAfter: 5 * time.Minute,
			RouteByLatencyTolerance: time.Millisecond, Hedge: 0.5, Zone: "zone", ZoneOf: strings.ToUpper, OnConnect: onConnect,
			Retry: Retry{Budget: 9, OutageWait: time.Second}, Breaker: Breaker{10, time.Second}, Limits: Limits{1, 2, 3, 4, 5, 6, 7, 8},
		})},
		{"NewClusterClient", goRedis(NewClusterClient(&redis.ClusterOptions{Addrs: seed}))},
		{"NewUniversalClient", goRedis(NewUniversalClient(&redis.UniversalOptions{Addrs: seed, ReadTimeout: -2, PoolTimeout: -1}))},
		{"NewClient", goRedis(NewClient(&redis.Options{
			Addr: seed[0], MaxRetries: -1, DialTimeout: time.Second, ContextTimeoutEnabled: true, PoolSize: 7, PoolTimeout: time.Minute,
			ConnMaxLifetime: 1, ConnMaxLifetimeJitter: time.Second, OnConnect: onConnect, PushNotificationProcessor: push.NewProcessor(),
			Password: "unused", CredentialsProvider: func() (string, string) { return "provided", "pw" },
		}))},
		{"NewFailoverClient", goRedis(NewFailoverClient(&redis.FailoverOptions{
			SentinelAddrs: seed, MasterName: "main", DB: 2, Password: "pw", OnConnect: onConnect, ClientName: "name",
			SentinelUsername: "watcher", SentinelAuthEmptyPassword: true,
		}))},
	} {
		fmt.Fprintf(&got, "# %s\n", c.name)
		cfg, pools := *c.config, c.pools(nil, nil, nil, nil)
		cfg.Connections = config.Connections{} // the pool has them
		listFields(&got, "Config", reflect.ValueOf(cfg))
		listFields(&got, "Pool", reflect.ValueOf(pools.Node(seed[0])))
		if c.MasterName != "" {
			listFields(&got, "SentinelPool", reflect.ValueOf(pools.Sentinel(seed[0])))
		}
	}
	const file = "testdata/resolved_options.txt"
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, strings.ReplaceAll(string(want), "\r", ""), got.String(), "if that is intended, run this test with -update")
}

// listFields writes a line for each field that is set. It leaves out what depends on the toolchain or the platform.
func listFields(w io.Writer, name string, v reflect.Value) {
	if v.IsZero() {
		return
	}
	shown := v.Interface()
	switch value := shown.(type) {
	case node.Library:
		shown, _, _ = strings.Cut(value.Name, ",")
	case int:
		shown = min(value, math.MaxInt32)
	case func(context.Context) (string, string, error):
		user, password, _ := value(context.Background())
		shown = user + ":" + password
	}
	switch reflect.TypeOf(shown).Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Anonymous {
				listFields(w, name, value)
			} else {
				listFields(w, name+"."+field.Name, value)
			}
		}
	case reflect.Func:
		fmt.Fprintln(w, name, "is set")
	default:
		fmt.Fprintln(w, name, shown)
	}
}
