//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestScanOfAPlainServerHasTheServersPages(t *testing.T) {
	t.Parallel()
	ctx, addr := t.Context(), realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]
	ours := slotmesh.NewClient(&redis.Options{Addr: addr})
	defer ours.Close()
	for i := range 100 {
		require.NoError(t, ours.Set(ctx, fmt.Sprint("k", i), i, 0).Err())
	}
	seen := make(map[string]bool)
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		keys, next, err := ours.Scan(ctx, cursor, "", 5).Result()
		require.NoError(t, err)
		require.Less(t, len(keys), 25, "COUNT is a hint, which a server exceeds by the rest of a hash bucket")
		for _, key := range keys {
			seen[key] = true
		}
		cursor = next
	}
	require.Len(t, seen, 100)
}

func TestNewClientStaysWithItsNodeOfACluster(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, here, elsewhere := c.Context(), harness.KeyOn(1, "k"), "{06S}k"
		require.Zero(c.T, hashtag.Slot(elsewhere), "the slot that stands for all keys of a client without slots")
		client := slotmesh.NewClient(&redis.Options{Addr: c.Client.SlotMap().Master(hashtag.Slot(here)), Dialer: c.Dialer})
		defer client.Close()
		require.NoError(c.T, client.Set(ctx, here, 1, 0).Err())
		require.NoError(c.T, client.Set(ctx, elsewhere, 2, 0).Err())
		require.Equal(c.T, []string{here}, client.Keys(ctx, "*").Val())
		keys, _ := client.Scan(ctx, 0, "", 0).Val()
		require.Equal(c.T, []string{here}, keys)
		require.Contains(c.T, client.ClusterNodes(ctx).Val(), "myself")
		for range 6 {
			require.NoError(c.T, client.FlushAll(ctx).Err())
		}
		require.Equal(c.T, []any{nil, "2"}, c.Client.MGet(ctx, here, elsewhere).Val())
	})
}

func TestNewClientTalksToASentinel(t *testing.T) {
	t.Parallel()
	ctx, servers := t.Context(), realcluster.Start(t, realcluster.Config{Standalone: true, Sentinels: 1})
	client := slotmesh.NewClient(&redis.Options{Addr: servers.Sentinels()[0]})
	defer client.Close()
	master, err := client.Do(ctx, "sentinel", "get-master-addr-by-name", realcluster.MasterName).StringSlice()
	require.NoError(t, err)
	require.Equal(t, servers.Addrs()[0], strings.Join(master, ":"))
	events := client.Subscribe(ctx, "+reset-master")
	defer events.Close()
	require.NoError(t, client.Do(ctx, "sentinel", "reset", "*").Err())
	_, err = events.ReceiveMessage(ctx)
	require.NoError(t, err)
}

func TestCallWithoutRetriesFindsTheServerThatIsBack(t *testing.T) {
	t.Parallel()
	ctx, addr := t.Context(), realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]
	var down atomic.Bool
	o := &redis.UniversalOptions{Addrs: []string{addr}, MaxRetries: -1,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if down.Load() {
				return nil, syscall.ECONNREFUSED
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}
	for _, client := range []*slotmesh.Client{slotmesh.NewClient(o.Simple()), slotmesh.NewUniversalClient(o)} {
		defer client.Close()
		down.Store(true)
		for range 4 {
			require.ErrorIs(t, client.Ping(ctx).Err(), syscall.ECONNREFUSED)
		}
		down.Store(false)
		require.NoError(t, client.Ping(ctx).Err())
	}
}

func TestPublishCountsThePubSubsThatShareASubscription(t *testing.T) {
	t.Parallel()
	ctx, addr := t.Context(), realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]
	counts := func(client redis.UniversalClient, name string) (got []any) {
		defer client.Close()
		all := []*redis.PubSub{
			client.Subscribe(ctx, name), client.Subscribe(ctx, name), client.Subscribe(ctx, name),
			client.PSubscribe(ctx, name+"*"), client.PSubscribe(ctx, name+"*"), client.PSubscribe(ctx, "x*"), client.PSubscribe(ctx, "x*"),
		}
		for _, ps := range all {
			defer ps.Close()
			_, err := ps.Receive(ctx)
			require.NoError(t, err)
		}
		require.NoError(t, all[0].Unsubscribe(ctx))
		_, err := all[0].Receive(ctx)
		require.NoError(t, err)
		p := client.Pipeline()
		raw, typed, wrong := p.Do(ctx, "PUBLISH", name, 1), p.Publish(ctx, name+"2", 1), p.Do(ctx, "publish", name)
		_, _ = p.Exec(ctx)
		return []any{client.Publish(ctx, name, 1).Val(), raw.Val(), typed.Val(), wrong.Err(), client.Do(ctx, "publish").Err()}
	}
	require.Equal(t, counts(redis.NewClient(&redis.Options{Addr: addr}), "a"), counts(slotmesh.NewClient(&redis.Options{Addr: addr}), "b"))
}

func TestNewClientAtANodeWaitsForWritesToSeveralSlots(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slots := c.Context(), c.Client.SlotMap()
		a, b := "a", ""
		for i := 0; b == ""; i++ {
			if slot := hashtag.Slot(fmt.Sprint(i)); slot != hashtag.Slot(a) && slots.Master(slot) == slots.Master(hashtag.Slot(a)) {
				b = fmt.Sprint(i)
			}
		}
		client := slotmesh.NewClient(&redis.Options{Addr: slots.Master(hashtag.Slot(a)), Dialer: c.Dialer})
		defer client.Close()
		p := client.Pipeline()
		p.Incr(ctx, a)
		p.Incr(ctx, b)
		p.Do(ctx, "wait", 0, 1)
		_, err := p.Exec(ctx)
		require.NoError(c.T, err)
		require.Equal(c.T, []any{"1", "1"}, c.Client.MGet(ctx, a, b).Val())
	})
}
