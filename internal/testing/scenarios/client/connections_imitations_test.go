//go:build integration

package client_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestServiceThatEnforcesSlotsIsAClusterWhateverItsHelloSays(t *testing.T) {
	for _, masters := range []int{1, 3} {
		harness.Config{Masters: masters}.Embedded(t, func(c *harness.Cluster) {
			c.Network.Intercept(func(_ string, args []string) string {
				if strings.EqualFold(args[0], "hello") {
					return "*2\r\n+mode\r\n+standalone\r\n"
				}
				return ""
			})
			client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: c.Masters()[:1], Dialer: c.Network.Dial, Protocol: 2})
			defer client.Close()
			require.NoError(c.T, client.MSet(c.Context(), "a", 1, "b", 2).Err())
		})
	}
}

func TestPlainServerThatAnswersClusterSlotsHasNoSlots(t *testing.T) {
	server := clustertest.Start(t, clustertest.Config{Standalone: true})
	host, port, _ := net.SplitHostPort(server.Addrs()[0])
	server.Fault(clustertest.Fault{
		Match: clustertest.Selector{Command: "cluster slots"}, Count: -1, Kind: clustertest.Answer,
		Reply: "*1\r\n*3\r\n:0\r\n:16383\r\n*3\r\n+" + host + "\r\n:" + port + "\r\n+id\r\n",
	})
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: server.Addrs()})
	defer client.Close()
	for range 2 {
		require.NoError(t, client.SUnion(t.Context(), "a", "b").Err())
		require.NoError(t, client.Refresh(t.Context()))
	}
}

// twemproxy closes the connection when it gets a command that it does not know.
func TestProxyThatClosesAtTheHandshakeIsExplained(t *testing.T) {
	proxy := clustertest.Start(t, clustertest.Config{Standalone: true})
	for _, command := range []string{"hello", "client", "cluster"} {
		proxy.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command}, Count: -1, Kind: clustertest.Reset})
	}
	set := func(ctx context.Context, o redis.Options) error {
		o.Addr = proxy.Addrs()[0]
		client := slotmesh.NewClient(&o)
		defer client.Close()
		return client.Set(ctx, "k", 1, 0).Err()
	}
	once := slotmesh.WithMaxWait(t.Context(), 0)
	require.ErrorContains(t, set(once, redis.Options{}), "Protocol: 2")
	require.ErrorContains(t, set(once, redis.Options{Protocol: 2}), "DisableIdentity")
	require.NoError(t, set(t.Context(), redis.Options{Protocol: 2, DisableIdentity: true}))
}

// Mocks refuse subscriptions. A query in the background would reach them while a short test takes them down.
func TestSentinelThatRefusesSubscriptionsIsNotAskedAgainAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := clustertest.Start(t, clustertest.Config{Sentinels: 1, InMemory: true})
		sentinel := servers.Sentinels()[0]
		servers.Fault(clustertest.Fault{
			Match: clustertest.Selector{Addr: sentinel, Command: "subscribe"}, Count: -1, Kind: clustertest.Answer, Reply: "-ERR unknown command\r\n",
		})
		queries := servers.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: sentinel, Command: "sentinel get-master-addr-by-name"}, Count: -1})
		require.NoError(t, servers.Client(t).Ping(t.Context()).Err())
		time.Sleep(500 * time.Millisecond)
		require.Equal(t, 1, queries.Hits())
		time.Sleep(600 * time.Millisecond)
		require.Equal(t, 2, queries.Hits())
	})
}

// The test needs sockets, to which a query is written before it looks at its context.
func TestCloseSendsNoQueryToSentinels(t *testing.T) {
	servers := clustertest.Start(t, clustertest.Config{Sentinels: 1})
	sentinel := servers.Sentinels()[0]
	const clients, queriesOfEach = 30, 2 // before and after it subscribes
	queries := servers.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: sentinel, Command: "sentinel master"}, Count: -1})
	for range clients {
		before := queries.Hits()
		client := servers.Client(t)
		require.NoError(t, client.Refresh(t.Context()))
		require.NoError(t, queries.Wait(t.Context(), before+queriesOfEach))
		require.NoError(t, client.Ping(t.Context()).Err())
		before = queries.Hits()
		require.NoError(t, client.Close())
		clustertest.WaitFor(t, "the Sentinel to read all that the client has sent", func() bool {
			list, err := servers.Do(t.Context(), sentinel, "client", "list")
			return err == nil && strings.Count(list.(string), "\n") == 1
		})
		require.Equal(t, before, queries.Hits())
	}
}
