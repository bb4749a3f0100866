package slotmesh

import (
	"reflect"
	"runtime"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file takes the defaults of go-redis out of options that one of its clients has used.

// withoutDefaults recovers the user's original options. It undoes two changes by go-redis:
//
//   - redis.NewClusterClient fills unset fields with defaults.
//   - ClusterClient.Options returns 0 where the user wrote -1 (disabled).
func withoutDefaults(o redis.ClusterOptions) redis.ClusterOptions {
	if !filled(&o) {
		return o
	}
	o.MaxRedirects = unfilled(o.MaxRedirects, 3)
	o.WriteTimeout = unfilled(o.WriteTimeout, o.ReadTimeout)
	o.ReadTimeout = unfilled(o.ReadTimeout, 5*time.Second)
	o.MinRetryBackoff = unfilled(o.MinRetryBackoff, 10*time.Millisecond)
	o.MaxRetryBackoff = unfilled(o.MaxRetryBackoff, time.Second)
	o.DialTimeout = unfilled(o.DialTimeout, 5*time.Second)
	o.DialerRetries = unfilled(o.DialerRetries, 5)
	o.DialerRetryTimeout = unfilled(o.DialerRetryTimeout, 100*time.Millisecond)
	o.PoolSize = unfilled(o.PoolSize, 5*runtime.GOMAXPROCS(0))
	o.ReadBufferSize = unfilled(o.ReadBufferSize, 32<<10)
	o.WriteBufferSize = unfilled(o.WriteBufferSize, 32<<10)
	o.FailingTimeoutSeconds = unfilled(o.FailingTimeoutSeconds, 15)
	o.ClusterStateReloadInterval = unfilled(o.ClusterStateReloadInterval, time.Minute)
	if reflect.TypeOf(o.ShardPicker).String() == "*routing.RoundRobinPicker" {
		o.ShardPicker = nil
	}
	return o
}

// plainWithoutDefaults is like withoutDefaults, for the options of a redis.Client.
func plainWithoutDefaults(o redis.Options) redis.Options {
	if o.NodeAddress == "" || o.Dialer == nil || o.MaintNotificationsConfig == nil || o.PoolSize == 0 || o.DialerRetries == 0 {
		return o // go-redis never leaves these at zero
	}
	o.WriteTimeout = unfilled(o.WriteTimeout, o.ReadTimeout)
	o.ReadTimeout = unfilled(o.ReadTimeout, 5*time.Second)
	o.DialTimeout = unfilled(o.DialTimeout, 5*time.Second)
	o.MaxRetries = unfilled(o.MaxRetries, 3)
	o.MinRetryBackoff = unfilled(o.MinRetryBackoff, 10*time.Millisecond)
	o.MaxRetryBackoff = unfilled(o.MaxRetryBackoff, time.Second)
	o.DialerRetries = unfilled(o.DialerRetries, 5)
	o.DialerRetryTimeout = unfilled(o.DialerRetryTimeout, 100*time.Millisecond)
	o.PoolSize = unfilled(o.PoolSize, 10*runtime.GOMAXPROCS(0))
	return o
}

// filled reports whether go-redis has written its defaults into o. It checks the fields that go-redis
// never leaves at zero.
func filled(o *redis.ClusterOptions) bool {
	return o.NewClient != nil && o.ShardPicker != nil && o.FailingTimeoutSeconds != 0 && o.ClusterStateReloadInterval != 0 &&
		o.DialTimeout != 0 && o.DialerRetries != 0 && o.DialerRetryTimeout != 0 && o.MaxRetries != 0 &&
		o.PoolSize != 0 && o.ReadBufferSize != 0 && o.WriteBufferSize != 0
}

// unfilled returns the value that the user wrote in one option, before go-redis changed it. go-redis
// changes 0 (unset) to its default, and -1 (disabled) to 0. This function reverses both changes.
func unfilled[T int | time.Duration](value, byDefault T) T {
	switch value {
	case byDefault:
		return 0
	case 0:
		return -1
	default:
		return value
	}
}
