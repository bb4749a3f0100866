package slotmesh

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redis/go-redis/v9/push"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/routing"
)

// setValue gives f a value that is not zero.
func setValue(t *testing.T, f reflect.Value) {
	switch f.Kind() {
	case reflect.String:
		f.SetString("some text")
	case reflect.Bool:
		f.SetBool(true)
	case reflect.Int, reflect.Int64:
		if f.SetInt(7); f.Type() == reflect.TypeFor[time.Duration]() {
			f.SetInt(int64(7 * time.Second))
		}
	case reflect.Uint8:
		f.SetUint(1)
	case reflect.Slice:
		f.Set(reflect.MakeSlice(f.Type(), 1, 1))
	case reflect.Pointer:
		f.Set(reflect.New(f.Type().Elem()))
	case reflect.Func:
		f.Set(reflect.MakeFunc(f.Type(), func([]reflect.Value) []reflect.Value { panic("not to be called") }))
	case reflect.Interface:
		for _, v := range []any{
			struct {
				auth.StreamingCredentialsProvider
			}{},
			struct{ push.NotificationProcessor }{},
			usedShardPicker(t),
			struct{ redis.OTelRecorder }{},
			struct{ redis.Limiter }{},
			struct{ redis.Cache }{},
		} {
			if reflect.TypeOf(v).Implements(f.Type()) {
				f.Set(reflect.ValueOf(v))
			}
		}
	}
	require.False(t, f.IsZero(), "the test must learn to set a %v", f.Type())
}

// usedShardPicker returns the ShardPicker of a go-redis client. The test cannot name the type directly, because it
// is in an internal package of go-redis.
func usedShardPicker(t *testing.T) any {
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return nil, errors.New("no cluster")
	}})
	defer func() { require.NoError(t, c.Close()) }()
	return c.Options().ShardPicker
}

// meaningless lists the go-redis options that have no effect on a slotmesh client. Each value gives the
// reason.
var meaningless = map[string]string{
	"ContextTimeoutEnabled":  "matters only with WriteGrace, which FromClusterOptions leaves off",
	"DisableRoutingPolicies": "go-redis's own routing is not used",
	"UnstableResp3":          "deprecated: does nothing in go-redis",

	"ClientSideCacheTrackingMode":   "needs ClientSideCacheConfig",
	"ClientSideCacheable":           "needs ClientSideCacheConfig",
	"ClientSideCacheCoalesceMisses": "misses are always combined",
}

// FromClusterOptions must not silently drop a field that matters to this client. It must either convert the field
// or name it in the error. The test uses reflection, so it also covers fields that go-redis adds later.
func TestFromClusterOptionsLosesNoField(t *testing.T) {
	fields := reflect.TypeFor[redis.ClusterOptions]()
	for i := range fields.NumField() {
		name := fields.Field(i).Name
		if !fields.Field(i).IsExported() {
			continue // skip the private fields of go-redis
		}
		t.Run(name, func(t *testing.T) {
			var from redis.ClusterOptions
			setValue(t, reflect.ValueOf(&from).Elem().Field(i))
			o, err := FromClusterOptions(&from)
			if err != nil {
				require.EqualError(t, err, "slotmesh: cannot honour redis.ClusterOptions fields: "+name)
				require.True(t, reflect.ValueOf(o).IsZero(), "what cannot be honoured leaves no trace")
				return
			}
			if meaningless[name] == "" {
				require.False(t, reflect.ValueOf(o).IsZero(), "neither honoured nor named")
			}
		})
	}
}

func TestFromClusterOptionsValues(t *testing.T) {
	dialed := errors.New("dialed")
	from := &redis.ClusterOptions{
		Addrs: []string{"h:1", "h:2"}, Username: "ada", Password: "pw", ClientName: "me", Protocol: 2,
		TLSConfig:   &tls.Config{ServerName: "x"},
		DialTimeout: time.Second, ReadTimeout: 2 * time.Second, WriteTimeout: 3 * time.Second,
		ClusterStateReloadInterval: 4 * time.Second,
		MaxRedirects:               5, MaxRetries: -1, MinRetryBackoff: 7, MaxRetryBackoff: 8,
		Dialer:              func(context.Context, string, string) (net.Conn, error) { return nil, dialed },
		CredentialsProvider: func() (string, string) { return "bob", "pw2" },
	}
	o, err := FromClusterOptions(from)
	require.NoError(t, err)
	_, err = o.Dialer(t.Context(), "tcp", "h:1")
	require.Equal(t, dialed, err)
	user, password := o.CredentialsProvider()
	require.Equal(t, "bob pw2", user+" "+password)
	o.Dialer, o.CredentialsProvider = nil, nil
	require.Equal(t, Options{
		Addrs: from.Addrs, Username: "ada", Password: "pw", ClientName: "me", Protocol: 2,
		TLSConfig:   from.TLSConfig,
		DialTimeout: time.Second, ReadTimeout: 2 * time.Second, WriteTimeout: 3 * time.Second,
		RefreshInterval: 4 * time.Second,
		Retry:           Retry{MaxRedirects: 5, MinBackoff: 7, MaxBackoff: 8},
	}, o)
	_, err = o.withDefaults()
	require.NoError(t, err)
}

// The error must name all fields that cannot be converted, in the order of redis.ClusterOptions. It must contain no
// secret. Despite the error, FromClusterOptions must return the Options, for callers who do not need these fields.
func TestFromClusterOptionsNamesAll(t *testing.T) {
	o, err := FromClusterOptions(&redis.ClusterOptions{
		Addrs: []string{"h:1"}, Password: secret, MinIdleConns: 5, MaxRetries: 2, PoolFIFO: true,
	})
	require.EqualError(t, err, "slotmesh: cannot honour redis.ClusterOptions fields: "+
		"MaxRetries, PoolFIFO, MinIdleConns")
	require.Equal(t, Options{Addrs: []string{"h:1"}, Password: secret}, o)
}

// With ReadOnly, go-redis reads from the master if no replica is available. PreferReplica does the same.
func TestFromClusterOptionsReads(t *testing.T) {
	for _, c := range []struct {
		from redis.ClusterOptions
		want routing.ReadFrom
	}{
		{redis.ClusterOptions{}, routing.ReadMaster},
		{redis.ClusterOptions{ReadOnly: true}, routing.PreferReplica},
		{redis.ClusterOptions{RouteByLatency: true}, routing.ReadNearest},
		{redis.ClusterOptions{ReadOnly: true, RouteByLatency: true}, routing.ReadNearest},
		{redis.ClusterOptions{RouteByLatency: true, RouteRandomly: true}, routing.ReadNearest},
		{redis.ClusterOptions{RouteRandomly: true}, routing.ReadRandom},
	} {
		o, err := FromClusterOptions(&c.from)
		require.NoError(t, err)
		require.Equal(t, c.want, o.ReadFrom)
	}
}

// Some values are valid in go-redis but not in slotmesh. FromClusterOptions must convert or reject them, so that New
// accepts every successful conversion.
func TestFromClusterOptionsValuesOfGoRedis(t *testing.T) {
	for name, from := range map[string]redis.ClusterOptions{
		"MinRetryBackoff -1: no pause":    {MinRetryBackoff: -1},
		"MaxRetryBackoff -1: no pause":    {MaxRetryBackoff: -1},
		"ReadTimeout -2: no SetDeadline":  {ReadTimeout: -2},
		"WriteTimeout -2: no SetDeadline": {WriteTimeout: -2},
		"MaxRedirects -1: none":           {MaxRedirects: -1},
		"MaxRetries -1: go-redis's own":   {MaxRetries: -1},
		"ReadTimeout -1: none":            {ReadTimeout: -1},
		"MaxRedirects -2: none":           {MaxRedirects: -2},
		"MinRetryBackoff above the other": {MinRetryBackoff: time.Second, MaxRetryBackoff: time.Millisecond},
		"Protocol 1: the default":         {Protocol: 1},
		"DialTimeout -1: none":            {DialTimeout: -1},
	} {
		t.Run(name, func(t *testing.T) {
			from.Addrs = []string{"h:1"}
			o, err := FromClusterOptions(&from)
			require.NoError(t, err)
			_, err = o.withDefaults()
			require.NoError(t, err)
		})
	}
}
