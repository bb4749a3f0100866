//go:build integration

package client_test

import (
	"context"
	"crypto/tls"
	"math"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestNilPointerFromADialerIsAnError(t *testing.T) {
	for _, nc := range []net.Conn{nil, (*net.TCPConn)(nil), (*tls.Conn)(nil)} {
		err := harness.ConnectError(t, slotmesh.Options{
			Addrs:  []string{"127.0.0.1:1"},
			Dialer: func(context.Context, string, string) (net.Conn, error) { return nc, nil },
		})
		require.ErrorContains(t, err, "the dialer returned no connection")
	}
}

func TestLongestDurationsDoNotOverflow(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(time.Millisecond)
		client := c.Connect(func(o *slotmesh.Options) {
			o.ReadFrom = slotmesh.ReadNearest
			for _, d := range []*time.Duration{
				&o.DialTimeout, &o.ReadTimeout, &o.WriteTimeout, &o.RefreshInterval, &o.NewClusterAfter, &o.RouteByLatencyTolerance,
			} {
				*d = math.MaxInt64
			}
		})
		time.Sleep(time.Second) // virtual time
		queries := c.CountRequests(clustertest.Selector{Command: "cluster slots"})
		c.RequireWorks(client)
		require.Equal(c.T, redis.Nil, client.BLPop(c.Context(), 10*time.Second, "jobs").Err())
		require.Zero(c.T, queries.Hits())
		require.NoError(c.T, client.ForEachMaster(c.Context(), func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }))
	})
}

func TestTimeoutWithoutUnitIsAnError(t *testing.T) {
	for want, o := range map[string]slotmesh.Options{
		"Options.ReadTimeout 5ns: a time.Duration counts nanoseconds, so write 5 * time.Second": {ReadTimeout: 5},
		"Options.WriteTimeout 3µs":     {WriteTimeout: 3000},
		"Options.DialTimeout 1ns":      {DialTimeout: 1},
		"Options.NewClusterAfter 30ns": {NewClusterAfter: 30},
	} {
		o.Addrs = []string{harness.ClosedPort(t)}
		err := harness.ConnectError(t, o)
		require.ErrorContains(t, err, want)
	}
}

func TestNilScanOptionIsAnError(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		var last error
		for _, last = range c.Client.ScanAll(c.Context(), "", nil) {
		}
		require.ErrorContains(c.T, last, "nil option")
	})
}
