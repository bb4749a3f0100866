//go:build integration

package deployments_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestLoopbackAddressesMeanTheHostOfTheSeed(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) {
			o.Addrs = []string{"gone.test:1", strings.Replace(c.Addrs()[0], "127.0.0.1", "container.test", 1)}
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if port, ok := strings.CutPrefix(addr, "container.test:"); ok {
					return c.Dialer(ctx, network, "127.0.0.1:"+port)
				}
				return nil, errors.New("nothing listens at " + addr)
			}
		})
		c.RequireWorks(client)
		require.NoError(c.T, client.ForEachMaster(c.Context(), ping))

		slot := c.NewSlot()
		_, second, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, second)
		require.NoError(c.T, client.Set(c.Context(), harness.KeyIn(slot, "key"), "value", 0).Err(), "MOVED names a loopback address too")
	})
}

func TestLocalNodesBehindASeedOnAnotherHostAreFound(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.RequireWorks(c.Connect(func(o *slotmesh.Options) {
			o.Addrs = []string{"proxy.test:1"}
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == "proxy.test:1" {
					addr = c.Addrs()[0]
				} else if strings.HasPrefix(addr, "proxy.test:") {
					<-ctx.Done() // hang, as if a firewall dropped the packets
					return nil, ctx.Err()
				}
				return c.Dialer(ctx, network, addr)
			}
		}))
	})
}

func TestPortZeroMeansThePortOfTheSeed(t *testing.T) {
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "cluster slots"}, Count: -1, Kind: clustertest.Answer,
			Reply: "*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n127.0.0.1\r\n:0\r\n",
		})
		client := c.Connect()
		require.Equal(c.T, c.Addrs()[0], client.SlotMap().Master(0))
		c.RequireWorks(client)
	})
}
