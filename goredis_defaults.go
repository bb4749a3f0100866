package slotmesh

import (
	"net"
	"reflect"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/decode"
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
	d := clusterDefaults()
	o.MaxRedirects = unfilled(o.MaxRedirects, d.MaxRedirects)
	o.WriteTimeout = unfilled(o.WriteTimeout, o.ReadTimeout)
	o.ReadTimeout = unfilled(o.ReadTimeout, d.ReadTimeout)
	o.MinRetryBackoff = unfilled(o.MinRetryBackoff, d.MinRetryBackoff)
	o.MaxRetryBackoff = unfilled(o.MaxRetryBackoff, d.MaxRetryBackoff)
	o.DialTimeout = unfilled(o.DialTimeout, d.DialTimeout)
	o.DialerRetries = unfilled(o.DialerRetries, d.DialerRetries)
	o.DialerRetryTimeout = unfilled(o.DialerRetryTimeout, d.DialerRetryTimeout)
	o.PoolSize = unfilled(o.PoolSize, d.PoolSize)
	o.ReadBufferSize = unfilled(o.ReadBufferSize, d.ReadBufferSize)
	o.WriteBufferSize = unfilled(o.WriteBufferSize, d.WriteBufferSize)
	o.FailingTimeoutSeconds = unfilled(o.FailingTimeoutSeconds, d.FailingTimeoutSeconds)
	o.ClusterStateReloadInterval = unfilled(o.ClusterStateReloadInterval, d.ClusterStateReloadInterval)
	if reflect.TypeOf(o.ShardPicker) == reflect.TypeOf(d.ShardPicker) {
		o.ShardPicker = nil
	}
	return o
}

// plainWithoutDefaults is like withoutDefaults, for the options of a redis.Client.
func plainWithoutDefaults(o redis.Options) redis.Options {
	if o.NodeAddress == "" || o.Dialer == nil || o.MaintNotificationsConfig == nil || o.PoolSize == 0 || o.DialerRetries == 0 {
		return o // go-redis never leaves these at zero
	}
	d := plainDefaults()
	o.WriteTimeout = unfilled(o.WriteTimeout, o.ReadTimeout)
	o.ReadTimeout = unfilled(o.ReadTimeout, d.ReadTimeout)
	o.DialTimeout = unfilled(o.DialTimeout, d.DialTimeout)
	o.MaxRetries = unfilled(o.MaxRetries, d.MaxRetries)
	o.MinRetryBackoff = unfilled(o.MinRetryBackoff, d.MinRetryBackoff)
	o.MaxRetryBackoff = unfilled(o.MaxRetryBackoff, d.MaxRetryBackoff)
	o.DialerRetries = unfilled(o.DialerRetries, d.DialerRetries)
	o.DialerRetryTimeout = unfilled(o.DialerRetryTimeout, d.DialerRetryTimeout)
	o.PoolSize = unfilled(o.PoolSize, d.PoolSize)
	return o
}

// clusterDefaults returns the options that go-redis fills in. They are not kept, because some follow GOMAXPROCS.
func clusterDefaults() *redis.ClusterOptions {
	o := decode.OfflineOptions(refuseDial)
	client := redis.NewClusterClient(&redis.ClusterOptions{Dialer: o.Dialer, MaintNotificationsConfig: o.MaintNotificationsConfig, OTelRecorder: o.OTelRecorder})
	defer client.Close()
	return client.Options()
}

// plainDefaults is like clusterDefaults, for a redis.Client.
func plainDefaults() *redis.Options {
	o := decode.OfflineOptions(refuseDial)
	client := redis.NewClient(&redis.Options{Dialer: o.Dialer, MaintNotificationsConfig: o.MaintNotificationsConfig, OTelRecorder: o.OTelRecorder})
	defer client.Close()
	return client.Options()
}

func refuseDial() (net.Conn, error) { return nil, net.ErrClosed }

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
