//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestOneLineReplacesTheClientOfGoRedis(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		network := c.NewNetwork()
		old := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: network.Dial})
		defer old.Close()
		dials := func() (n int) {
			for _, addr := range c.Addrs() {
				n += network.Dials(addr)
			}
			return n
		}
		before := dials()
		client := slotmesh.NewClusterClient(old.Options())
		defer client.Close()
		require.Equal(t, before, dials(), "nothing is dialed before the first command")
		require.NoError(t, client.Set(c.Context(), "k", "v", 0).Err())
		c.RequireWorks(client)
	})
}

func TestServiceStartsBeforeItsCluster(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		network := c.NewNetwork()
		for _, addr := range c.Addrs() {
			network.Refuse(addr, 5)
		}
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: network.Dial})
		defer client.Close()
		require.NoError(c.T, client.Set(c.Context(), "k", "v", 0).Err())
	})
}

// The client sends its handshake in a single write. The handshake contains the name of the library, unless
// DisableIdentity is set.
func TestConnectionsNameTheLibrary(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, disabled := range []bool{false, true} {
			network := c.NewNetwork()
			client := slotmesh.NewClusterClient(&redis.ClusterOptions{
				Addrs: c.Addrs(), Dialer: network.Dial, IdentitySuffix: "shop", DisableIdentity: disabled, ReadOnly: true,
			})
			require.NoError(c.T, client.Set(c.Context(), "k", "v", 0).Err())
			require.NoError(c.T, client.Close())
			hellos := network.Written("hello")
			require.NotEmpty(c.T, hellos)
			for _, write := range hellos {
				require.Equal(c.T, !disabled, strings.Contains(write, "lib-name") && strings.Contains(write, "slotmesh(shop,go1"), write)
			}
		}
	})
}

func TestOnConnectIsCalledForEachConnection(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		network, calls := c.NewNetwork(), new(atomic.Int64)
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(), Dialer: network.Dial,
			OnConnect: func(ctx context.Context, cn *redis.Conn) error {
				calls.Add(1)
				return cn.ClientSetName(ctx, "greeted").Err()
			},
		})
		defer client.Close()
		require.NoError(c.T, client.Refresh(c.Context()))
		c.RequireWorks(client)
		require.Equal(c.T, redis.Nil, client.BLPop(c.Context(), time.Second, "list").Err()) // BLPOP uses its own connection
		require.NoError(c.T, client.Close())
		dials := 0
		for _, addr := range c.Addrs() {
			dials += network.Dials(addr)
		}
		require.EqualValues(c.T, dials, calls.Load())
	})
}

func TestErrorOfOnConnectIsTheErrorOfTheCommand(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		own := errors.New("this service may not connect")
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(), Dialer: c.Network.Dial, OnConnect: func(context.Context, *redis.Conn) error { return own },
		})
		defer client.Close()
		err := client.Get(c.Context(), "k").Err()
		require.ErrorIs(c.T, err, own)
		var failed *slotmesh.Error
		require.ErrorAs(c.T, err, &failed)
		require.Equal(c.T, slotmesh.NotExecuted, failed.Outcome)
	})
}

func TestReadsGoToAllNodesOfTheShard(t *testing.T) {
	harness.Config{Masters: 1, Replicas: 2}.Embedded(t, func(c *harness.Cluster) {
		for name, opts := range map[string]redis.ClusterOptions{
			"RouteRandomly":           {RouteRandomly: true},
			"RouteByLatencyTolerance": {RouteByLatency: true, RouteByLatencyTolerance: time.Second},
		} {
			opts.Addrs, opts.Dialer = c.Addrs(), c.Network.Dial
			client := slotmesh.NewClusterClient(&opts)
			defer client.Close()
			for range 300 {
				require.Equal(c.T, redis.Nil, client.Get(c.Context(), "k").Err())
			}
			for _, addr := range c.Addrs() {
				stats, err := c.Do(c.Context(), addr, "info", "commandstats")
				require.NoError(c.T, err)
				require.Contains(c.T, stats, "cmdstat_get:", "%s at %s", name, addr)
				c.MustDo(addr, "config", "resetstat")
			}
		}
	})
}
