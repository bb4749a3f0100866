//go:build integration

package harness

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// Outage is a way to make an embedded node unavailable.
type Outage struct {
	Name       string
	Begin, End func(c *Cluster, addr string) error
}

// Outages lists the ways in which a node can fail:
//   - Killed: it refuses connections.
//   - Paused: it keeps and accepts connections, but answers nothing.
//   - Cut off: data sent to it arrives only after the outage.
var Outages = []Outage{
	{
		"killed",
		func(c *Cluster, addr string) error { return c.Kill(addr) },
		func(c *Cluster, addr string) error { return c.Restart(context.Background(), addr) },
	},
	{
		"paused",
		func(c *Cluster, addr string) error { return c.Pause(addr) },
		func(c *Cluster, addr string) error { return c.Resume(addr) },
	},
	{
		"cut off",
		func(c *Cluster, addr string) error { return c.Faults.Cut(clustertest.Clients, addr) },
		func(c *Cluster, addr string) error { return c.Faults.Heal(clustertest.Clients, addr) },
	},
}

// SetLatency sets the round-trip time of the embedded nodes. Restarting a node resets its latency.
//
// Tests that make calls in a loop need a latency. Virtual time advances only while all goroutines wait, so without a
// latency the clock would stand still.
func (c *Cluster) SetLatency(d time.Duration) {
	c.T.Helper()
	for _, addr := range c.Addrs() {
		require.NoError(c.T, c.Faults.Latency(addr, d))
	}
}

// WatchConnected is like Watch, but it also opens the client's connections to all masters before it returns.
func (c *Cluster) WatchConnected(change ...func(*slotmesh.Options)) (*slotmesh.Client, *Events) {
	c.T.Helper()
	client, events := c.Watch(change...)
	c.OpenConnections(client)
	return client, events
}

// OpenConnections makes the client connect to all masters.
func (c *Cluster) OpenConnections(client *slotmesh.Client) {
	c.T.Helper()
	for i := range c.Masters() {
		require.Equal(c.T, redis.Nil, client.Get(c.Context(), KeyOn(i, "missing")).Err())
	}
	c.settle()
}

// CountRequests starts to count the matching requests to embedded nodes. It does so by injecting a fault of the kind
// Pass, which leaves the requests unchanged. Read the count from the returned fault.
func (c *Cluster) CountRequests(match clustertest.Selector) *clustertest.ActiveFault {
	return c.Faults.Fault(clustertest.Fault{Match: match, Count: -1, Kind: clustertest.Pass})
}
