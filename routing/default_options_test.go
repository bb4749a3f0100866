package routing_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

func TestConnectDefaultsToTheAddressOfTheNode(t *testing.T) {
	cluster := clustertest.Start(t, clustertest.Config{})
	forAll := &redis.Options{ClientName: "shared"}
	for name, connect := range map[string]func(string) *redis.Options{
		"no function": nil,
		"no options":  func(string) *redis.Options { return nil },
		"no address":  func(string) *redis.Options { return forAll },
	} {
		router, err := routing.New(t.Context(), routing.Options{Seeds: cluster.Addrs(), Connect: connect})
		require.NoError(t, err, name)
		assert.NoError(t, router.Ready(t.Context()), name)
		router.Close()
	}
	require.Empty(t, forAll.Addr)
}

func TestDefaultPolicyOutlastsAFailoverAndThenGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
		router, err := routing.New(ctx, routing.Options{
			Seeds:   cluster.Addrs(),
			Connect: func(string) *redis.Options { return &redis.Options{Dialer: cluster.Dialer} },
		})
		require.NoError(t, err)
		defer router.Close()
		get := func() error { return router.Process(ctx, redis.NewStringCmd(ctx, "get", "b")) } // at the first master
		master := cluster.Masters()[0]
		replica := cluster.Replicas(master)[0]

		require.NoError(t, cluster.Kill(master))
		time.AfterFunc(time.Second, func() { assert.NoError(t, cluster.Promote(ctx, replica)) })
		require.ErrorIs(t, get(), redis.Nil)

		require.NoError(t, cluster.Kill(replica))
		begun := time.Now()
		require.ErrorContains(t, get(), "gave up waiting")
		require.Equal(t, routing.DefaultPolicy().MaxWait, time.Since(begun))
	})
}

func TestRouterWithOnlySeedsPassesAReshardAndAFailover(t *testing.T) {
	ctx, cluster := t.Context(), clustertest.Start(t, clustertest.Config{Replicas: 1})
	router, err := routing.New(ctx, routing.Options{Seeds: cluster.Addrs()})
	require.NoError(t, err)
	defer router.Close()
	var count int64
	incr := func(when string) {
		t.Helper()
		cmd := redis.NewIntCmd(ctx, "incr", "b") // at the first master
		require.NoError(t, router.Process(ctx, cmd), when)
		count++
		require.Equal(t, count, cmd.Val(), when)
	}
	slot, target := hashtag.Slot("b"), cluster.Masters()[1]
	incr("at first")

	require.NoError(t, cluster.BeginMigration(ctx, slot, target))
	_, err = cluster.MoveKeys(ctx, slot, 1)
	require.NoError(t, err)
	incr("after ASK")
	require.NotEqual(t, target, router.SlotMap().Master(slot))

	require.NoError(t, cluster.FinishMigration(ctx, slot))
	incr("after MOVED")
	require.Equal(t, target, router.SlotMap().Master(slot))

	replica := cluster.Replicas(target)[0]
	require.NoError(t, cluster.Kill(target))
	require.NoError(t, cluster.Promote(ctx, replica))
	// A read comes first, because a write on the connection that has just broken could have an unknown outcome.
	require.NoError(t, router.Process(ctx, redis.NewStringCmd(ctx, "get", "b")))
	incr("after the failover")
	require.Equal(t, replica, router.SlotMap().Master(slot))
}
