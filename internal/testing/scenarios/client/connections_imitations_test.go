package client_test

import (
	"context"
	"net"
	"strings"
	"testing"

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
