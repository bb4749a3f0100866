//go:build integration

package client_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// movingName returns a client that knows the first master by a name. The function `move` promotes the replica of that
// master, and gives it the name. The former master keeps running.
func movingName(c *harness.Cluster) (client *slotmesh.Client, move func()) {
	const host = "first.test"
	var holder atomic.Value
	holder.Store(c.Masters()[0])
	entry := func(first, last int, announced, addr string) string {
		host, port, _ := net.SplitHostPort(announced)
		return fmt.Sprintf("*3\r\n:%d\r\n:%d\r\n*3\r\n+%s\r\n:%s\r\n+%s\r\n", first, last, host, port, c.MustDo(addr, "cluster", "myid"))
	}
	network := c.NewNetwork()
	network.Intercept(func(_ string, args []string) string {
		if !strings.EqualFold(strings.Join(args, " "), "cluster slots") {
			return ""
		}
		return "*2\r\n" + entry(0, 8191, host+":1", holder.Load().(string)) + entry(8192, 16383, c.Masters()[1], c.Masters()[1])
	})
	client = c.Connect(func(o *slotmesh.Options) {
		o.Addrs = c.Masters()[1:]
		o.Dialer = func(ctx context.Context, kind, addr string) (net.Conn, error) {
			if addr == host+":1" {
				addr = holder.Load().(string)
			}
			return network.Dial(ctx, kind, addr)
		}
	})
	return client, func() {
		successor := c.Faults.Replicas(c.Masters()[0])[0]
		require.NoError(c.T, c.Promote(c.Context(), successor))
		holder.Store(successor)
	}
}

func TestNameOfARemovedNodeIsResolvedAgain(t *testing.T) {
	harness.Config{Masters: 2, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		client, move := movingName(c)
		key := harness.KeyOn(0, "k")
		require.NoError(c.T, client.Set(c.Context(), key, 1, 0).Err())
		move()
		require.NoError(c.T, client.Refresh(c.Context()))
		atRemoved := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: c.Masters()[0], Command: "set"}})
		require.NoError(c.T, client.Set(c.Context(), key, 2, 0).Err())
		require.Zero(c.T, atRemoved.Hits())
	})
}

// The slot map may have shown the new node before its name has moved. A node that was reset then serves no slot.
func TestNodeThatServesNoSlotIsDialledAgain(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		key := harness.KeyOn(0, "k")
		c.AnswerAll(clustertest.Selector{Addr: c.Masters()[1], Command: "set"}, "CLUSTERDOWN Hash slot not served")
		c.Network.Misdirect(c.Masters()[0], c.Masters()[1])
		require.NoError(c.T, c.Client.Set(c.Context(), key, 1, 0).Err())
	})
}
