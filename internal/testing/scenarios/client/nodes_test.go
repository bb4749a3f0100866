//go:build integration

package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// withReplicas is the configuration of a cluster in which each master has a replica.
var withReplicas = harness.Config{Replicas: 1}

// addrOf pings the node of the given client, and returns the address in the client's options.
func addrOf(ctx context.Context, client *redis.Client) (string, error) {
	return client.Options().Addr, client.Ping(ctx).Err()
}

// ForEachMaster, ForEachSlave and ForEachShard call the callback once per node, with a client for that node.
// The client for a replica must be able to read keys.
func TestForEachNode(t *testing.T) {
	withReplicas.Run(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.Context(), harness.KeyOn(0, "k")
		require.NoError(t, c.Client.Set(ctx, key, "v", 0).Err())
		masters, replicas := c.Masters(), c.Addrs()[3:]
		for name, tc := range map[string]struct {
			each func(context.Context, func(context.Context, *redis.Client) error) error
			want []string
		}{
			"masters":  {c.Client.ForEachMaster, masters},
			"replicas": {c.Client.ForEachSlave, replicas},
			"all":      {c.Client.ForEachShard, c.Addrs()},
		} {
			var mu sync.Mutex
			var got []string
			require.NoError(t, tc.each(ctx, func(ctx context.Context, client *redis.Client) error {
				addr, err := addrOf(ctx, client)
				mu.Lock()
				defer mu.Unlock()
				got = append(got, addr)
				return err
			}), name)
			require.ElementsMatch(t, tc.want, got, name)
		}
		replica, err := c.Client.SlaveForKey(ctx, key)
		require.NoError(t, err)
		require.Contains(t, replicas, replica.Options().Addr)
		c.Eventually("the replica has the key", func() bool { return replica.Get(ctx, key).Val() == "v" })
		master, err := c.Client.MasterForKey(ctx, key)
		require.NoError(t, err)
		require.Equal(t, "v", master.Get(ctx, key).Val())
		require.Equal(t, masters[0], master.Options().Addr)
	})
}

// If the callback of ForEachMaster fails for some nodes, the returned error names each of these nodes.
// It also wraps the errors of the callback.
func TestErrorNamesNodes(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, masters, broken := c.T, c.Context(), c.Masters(), errors.New("broken")
		err := c.Client.ForEachMaster(ctx, func(_ context.Context, client *redis.Client) error {
			if client.Options().Addr == masters[1] {
				return nil
			}
			return broken
		})
		require.ErrorIs(t, err, broken)
		require.ErrorContains(t, err, masters[0]+": broken")
		require.ErrorContains(t, err, masters[2]+": broken")
		require.NotContains(t, err.Error(), masters[1])
	})
}

// There is one redis.Client for each node. The OnNewNode callback runs before that client's first command.
func TestOnNewNode(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		var mu sync.Mutex
		var created []*redis.Client
		c.Client.OnNewNode(func(rdb *redis.Client) {
			mu.Lock()
			defer mu.Unlock()
			created = append(created, rdb)
		})
		nop := func(context.Context, *redis.Client) error { return nil }
		for range 3 {
			require.NoError(t, c.Client.ForEachMaster(ctx, nop))
		}
		require.Len(t, created, 3)
		one, err := c.Client.MasterForKey(ctx, "k")
		require.NoError(t, err)
		require.Contains(t, created, one)
	})
}

// The per-node redis.Client uses the same connection options as the cluster client.
func TestNodeClientUsesOptions(t *testing.T) {
	cfg := harness.Config{Password: "secret"}
	cfg.Run(t, func(c *harness.Cluster) {
		t, ctx, network := c.T, c.Context(), c.NewNetwork()
		client := c.Connect(network.Use, func(o *slotmesh.Options) { o.ClientName, o.Addrs = "my-service", o.Addrs[:1] })
		node, err := client.MasterForKey(ctx, "k")
		require.NoError(t, err)
		dials := network.Dials(node.Options().Addr)
		require.Equal(t, "my-service", node.ClientGetName(ctx).Val())
		require.Equal(t, dials+1, network.Dials(node.Options().Addr))
	})
}

// The redis.Client of a node outlasts a failover, with its subscriptions. Closing the slotmesh client closes the
// redis.Client of every node.
func TestNodeClientCloses(t *testing.T) {
	withReplicas.Embedded(t, func(c *harness.Cluster) {
		t, ctx, key := c.T, c.T.Context(), harness.KeyOn(0, "k")
		old, err := c.Client.MasterForKey(ctx, key)
		require.NoError(t, err)
		other, err := c.Client.MasterForKey(ctx, harness.KeyOn(1, "k"))
		require.NoError(t, err)
		events := old.Subscribe(ctx, "events")
		_, err = events.Receive(ctx)
		require.NoError(t, err)
		require.NoError(t, c.Faults.Promote(ctx, c.Addrs()[3]))
		require.NoError(t, c.Client.Refresh(ctx))

		now, err := c.Client.MasterForKey(ctx, key)
		require.NoError(t, err)
		require.Equal(t, c.Addrs()[3], now.Options().Addr)
		time.Sleep(time.Hour)
		require.NoError(t, old.Publish(ctx, "events", "expired").Err())
		_, err = events.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.NoError(t, other.Ping(ctx).Err())

		require.NoError(t, c.Client.Close())
		require.ErrorIs(t, other.Ping(ctx).Err(), redis.ErrClosed)
		_, err = c.Client.MasterForKey(ctx, key)
		require.ErrorIs(t, err, slotmesh.ErrClosed)
		nop := func(context.Context, *redis.Client) error { return nil }
		require.ErrorIs(t, c.Client.ForEachMaster(ctx, nop), slotmesh.ErrClosed)
		require.ErrorIs(t, c.Client.Ready(ctx), slotmesh.ErrClosed)
	})
}

// The first call of Ready opens the connections that commands use. A later call takes only one round trip.
func TestReady(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, network := c.T, c.Context(), c.NewNetwork()
		client := c.Connect(network.Use)
		dials := func() (n int) {
			for _, addr := range c.Masters() {
				n += network.Dials(addr)
			}
			return n
		}
		require.NoError(t, client.Ready(ctx))
		time.Sleep(time.Second) // let the queries for the initial slot map finish
		c.SetLatency(5 * time.Millisecond)
		before, start := dials(), time.Now()
		require.NoError(t, client.Ready(ctx))
		c.RequireWorks(client)
		require.Equal(t, before, dials())
		require.Less(t, time.Since(start), 100*time.Millisecond)
	})
}

// If some masters cannot be reached, the error of Ready names these masters and no others.
func TestReadyNamesMasters(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, masters := c.T, slices.Clone(c.Masters())
		require.NoError(t, c.Kill(masters[1]))
		start := time.Now()
		err := c.Client.Ready(c.Within(time.Second))
		require.LessOrEqual(t, time.Since(start), time.Second)
		require.ErrorContains(t, err, "1 of 3 masters")
		require.ErrorContains(t, err, masters[1])
		require.NotContains(t, err.Error(), masters[0])
		require.NoError(t, c.Restart(c.Context(), masters[1]))
		c.Eventually("the client is ready", func() bool { return c.Client.Ready(c.Context()) == nil })
	})
}

// Client.Monitor must report the commands that one master receives.
func TestSized_Monitor(t *testing.T) {
	integration.SkipWithRace(t, "redis.MonitorCmd has a data race of its own")
	harness.Real(t, func(c *harness.Cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		lines := make(chan string, 10_000)
		cmd := c.Client.Monitor(ctx, lines)
		cmd.Start()
		seen := 0
		c.Eventually("commands are shown", func() bool {
			for _, addr := range c.Masters() {
				c.MustDo(addr, "echo", "hello")
			}
			for len(lines) > 0 {
				if strings.Contains(<-lines, `"hello"`) {
					seen++
				}
			}
			return seen > 3
		})
		cmd.Stop()
	})
}
