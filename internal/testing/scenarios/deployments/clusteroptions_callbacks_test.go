//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// As in go-redis, CredentialsProviderContext has priority over CredentialsProvider and Password.
func TestCredentialsProviderContextServesEveryKindOfConnection(t *testing.T) {
	harness.Config{Password: "right"}.Embedded(t, func(c *harness.Cluster) {
		t, ctx, network := c.T, c.Context(), c.NewNetwork()
		var calls atomic.Int64
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(), Dialer: network.Dial, Password: "wrong",
			CredentialsProvider: func() (string, string) { return "default", "wrong" },
			CredentialsProviderContext: func(context.Context) (string, string, error) {
				calls.Add(1)
				return "default", "right", nil
			},
		})
		defer client.Close()
		require.Zero(t, calls.Load())

		require.NoError(t, client.Ready(ctx))
		c.RequireWorks(client)
		require.Equal(t, redis.Nil, client.Do(ctx, "blpop", "list", "0.01").Err())
		require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Set(ctx, "k", "v", 0).Err() }, "k"))
		require.NoError(t, client.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error { return node.DBSize(ctx).Err() }))
		sub := client.Subscribe(ctx, "news")
		defer sub.Close()
		_, err := sub.Receive(ctx)
		require.NoError(t, err)

		time.Sleep(time.Millisecond) // let the background handshakes finish
		dials := 0
		for _, addr := range c.Addrs() {
			dials += network.Dials(addr)
		}
		require.GreaterOrEqual(t, int(calls.Load()), dials, "each connection and each refresh asks for the current credentials")
		require.Empty(t, network.Written("wrong"))
	})
}

func TestClientRecoversWithItsCredentialsProviderContext(t *testing.T) {
	errSealed := errors.New("the vault is sealed")
	for name, failure := range map[string]struct {
		provide func(ctx context.Context) error
		want    error
	}{
		"fails": {func(context.Context) error { return errSealed }, errSealed},
		"hangs": {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Password: "right"}.Embedded(t, func(c *harness.Cluster) {
				var works atomic.Bool
				client := slotmesh.NewClusterClient(&redis.ClusterOptions{
					Addrs: c.Addrs(), Dialer: c.Network.Dial,
					CredentialsProviderContext: func(ctx context.Context) (string, string, error) {
						if !works.Load() {
							return "", "", failure.provide(ctx)
						}
						return "default", "right", nil
					},
				})
				defer client.Close()
				start := time.Now()
				require.ErrorIs(c.T, client.Incr(c.Within(time.Second), "n").Err(), failure.want)
				require.LessOrEqual(c.T, time.Since(start), time.Second)

				works.Store(true)
				require.NoError(c.T, client.Incr(c.Context(), "n").Err())
				require.Equal(c.T, "1", c.Value("n"))
			})
		})
	}
}

func TestNewClientCreatesTheClientsOfNodes(t *testing.T) {
	harness.Config{Replicas: 1, Password: "right"}.Embedded(t, func(c *harness.Cluster) {
		t, ctx := c.T, c.Context()
		var mu sync.Mutex
		var addrs []string
		created, hook := map[string]*redis.Client{}, new(getCounter)
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{
			Addrs: c.Addrs(), Dialer: c.Network.Dial, Password: "right",
			NewClient: func(o *redis.Options) *redis.Client {
				node := redis.NewClient(o)
				node.AddHook(hook)
				mu.Lock()
				defer mu.Unlock()
				addrs, created[o.Addr] = append(addrs, o.Addr), node
				return node
			},
		})
		defer client.Close()
		require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
		require.NoError(t, client.ForEachShard(ctx, func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }))
		master, err := client.MasterForKey(ctx, "k")
		require.NoError(t, err)
		require.ElementsMatch(t, c.Addrs(), addrs, "one call for each node")
		require.Same(t, created[master.Options().Addr], master)

		require.Equal(t, "v", client.Get(ctx, "k").Val())
		require.Zero(t, hook.Load(), "the hook sees only the commands of a node's own client")
		require.Equal(t, "v", master.Get(ctx, "k").Val())
		require.EqualValues(t, 1, hook.Load())

		require.NoError(t, client.Close())
		for _, node := range created {
			require.ErrorIs(t, node.Ping(ctx).Err(), redis.ErrClosed)
		}
	})
}

// getCounter is a hook that counts GET commands.
type getCounter struct{ atomic.Int64 }

func (*getCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*getCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h *getCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "get" {
			h.Add(1)
		}
		return next(ctx, cmd)
	}
}
