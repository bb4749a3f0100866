//go:build integration

package client_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// nameDialer is a dialer that reaches nodes only through fake host names.
type nameDialer struct {
	addrs map[string]string // name -> address
	mu    sync.Mutex
	used  map[string]bool
}

func (d *nameDialer) dial(ctx context.Context, network, name string) (net.Conn, error) {
	addr, ok := d.addrs[name]
	if !ok {
		return nil, fmt.Errorf("%s: no such host", name)
	}
	d.mu.Lock()
	d.used[name] = true
	d.mu.Unlock()
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func TestTranslateSaysWhereNodesAreReached(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		d := &nameDialer{addrs: make(map[string]string), used: make(map[string]bool)}
		outside := make(map[string]string)
		for i, addr := range c.Addrs() {
			outside[addr] = fmt.Sprintf("node%d.outside.test:1", i)
			d.addrs[outside[addr]] = addr
		}
		d.addrs["seed.outside.test:1"] = c.Addrs()[0]
		client := c.Connect(harness.NoRetries, func(o *slotmesh.Options) {
			o.Addrs = []string{"seed.outside.test:1"} // Translate is not applied to seed addresses
			o.Dialer = d.dial
			o.Translate = func(addr string) string {
				if to, ok := outside[addr]; ok {
					return to
				}
				return "not-a-node-" + addr
			}
		})
		c.RequireWorks(client)
		require.Len(c.T, d.used, 4, "the seed, and each node under its name")

		// A redirect contains an internal address of the cluster, which the client must translate too.
		slot := c.NewSlot()
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		require.NoError(c.T, client.Set(c.Context(), harness.KeyIn(slot, "k"), "x", 0).Err())
		require.Equal(c.T, to, client.SlotMap().Master(slot), "the map has the addresses of the cluster")
		require.Positive(c.T, client.Stats().Moved)
	})
}

func TestNodesWithHostnamesAreReachedByThem(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		d := &nameDialer{addrs: map[string]string{"seed.test:1": c.Addrs()[0]}, used: make(map[string]bool)}
		for i, addr := range c.Addrs() {
			announce(c, addr, "hostname", fmt.Sprintf("node%d.cluster.test", i))
			_, port, err := net.SplitHostPort(addr)
			require.NoError(c.T, err)
			d.addrs[fmt.Sprintf("node%d.cluster.test:%s", i, port)] = addr
		}
		c.Eventually("all nodes know all names", func() bool {
			for _, addr := range c.Addrs() {
				reply, err := c.Do(c.Context(), addr, "cluster", "slots")
				if err != nil || strings.Count(fmt.Sprint(reply), ".cluster.test") < len(c.Addrs()) {
					return false
				}
			}
			return true
		})
		client := c.Connect(harness.NoRetries, func(o *slotmesh.Options) { o.Addrs, o.Dialer = []string{"seed.test:1"}, d.dial })
		for _, shard := range client.SlotMap().Shards() {
			require.Contains(c.T, shard.Master.Addr, ".cluster.test:")
		}
		c.RequireWorks(client)

		// The client must also follow a redirect that contains the name of a node.
		slot := c.NewSlot()
		_, to, _ := c.OwnerAndOthers(slot)
		c.MoveSlot(slot, to)
		moved := client.Stats().Moved
		require.Equal(c.T, redis.Nil, client.Get(c.Context(), harness.KeyIn(slot, "missing")).Err())
		require.Equal(c.T, moved+1, client.Stats().Moved)
		require.Equal(c.T, to, d.addrs[client.SlotMap().Master(slot)])
	})
}

// announce makes a node announce a hostname until the test ends.
func announce(c *harness.Cluster, addr, kind, name string) {
	c.T.Helper()
	_, err := c.Do(c.Context(), addr, "config", "set", "cluster-announce-hostname", name)
	if err != nil && strings.Contains(err.Error(), "Unknown option") {
		c.T.Skip("hostnames came with Redis 7: put a redis-server of version 7 or later on the PATH")
	}
	require.NoError(c.T, err)
	c.MustDo(addr, "config", "set", "cluster-preferred-endpoint-type", kind)
	c.T.Cleanup(func() {
		ctx := context.Background()
		_, _ = c.Do(ctx, addr, "config", "set", "cluster-announce-hostname", "")
		_, _ = c.Do(ctx, addr, "config", "set", "cluster-preferred-endpoint-type", "ip")
	})
}
