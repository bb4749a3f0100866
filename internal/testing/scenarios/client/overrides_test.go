//go:build integration

package client_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/routing"
)

func TestWithMaxWaitOverridesDisabledRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		server := clustertest.Start(t, clustertest.Config{Standalone: true, InMemory: true})
		client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: server.Addrs(), Dialer: server.Dialer, MaxRetries: -1})
		defer client.Close()
		require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
		require.NoError(t, server.Kill(server.Addr()))
		time.AfterFunc(time.Second, func() { assert.NoError(t, server.RestartWithData(ctx, server.Addr())) })

		require.Error(t, client.Get(ctx, "k").Err())
		require.NoError(t, client.Get(slotmesh.WithMaxWait(ctx, 4*time.Second), "k").Err())
	})
}

func TestLimitOnWatchingOverridesPoolSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.Start(t, clustertest.Config{InMemory: true})
		watchTwice := func(adjust func(*slotmesh.Options)) error {
			client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: cluster.Dialer, PoolSize: 1}, adjust)
			defer client.Close()
			return client.Watch(t.Context(), func(*redis.Tx) error {
				return client.Watch(t.Context(), func(*redis.Tx) error { return nil }, "k")
			}, "k")
		}
		require.ErrorIs(t, watchTwice(nil), redis.ErrPoolTimeout)
		require.NoError(t, watchTwice(func(o *slotmesh.Options) { o.Limits.Watching = 1000 }))
	})
}

func TestSubscriptionOutlivesTheDeadlineOfItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.Start(t, clustertest.Config{InMemory: true})
		slowDial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			select {
			case <-time.After(3 * time.Second):
				return cluster.Dialer(ctx, network, addr)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: slowDial})
		defer client.Close()
		require.NoError(t, client.Ready(t.Context()))

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		begun := time.Now()
		events := client.Subscribe(ctx, "orders")
		require.Equal(t, 2*time.Second, time.Since(begun))
		event, err := events.ReceiveTimeout(t.Context(), time.Minute)
		require.NoError(t, err)
		require.IsType(t, &redis.Subscription{}, event)
	})
}

func TestKeysFindsTheMissingArgumentsThatTheServerRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := clustertest.Start(t, clustertest.Config{InMemory: true}).Client(t)
		cmd := client.Del(t.Context())
		require.True(t, redis.HasErrorPrefix(cmd.Err(), "wrong number of arguments"), cmd.Err())
		_, err := routing.Keys(cmd.Args())
		require.ErrorIs(t, err, routing.ErrArguments)
	})
}
