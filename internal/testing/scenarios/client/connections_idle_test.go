//go:build integration

package client_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// If nodes close connections while the client is idle, no command may fail.
func TestLostIdleConnectionsCostNoError(t *testing.T) {
	for name, run := range map[string]func(*testing.T, func(*harness.Cluster)){"embedded": harness.Sockets, "real": harness.Config{}.OwnReal} {
		for suffix, withTLS := range map[string]bool{"": false, " with TLS": true} {
			t.Run(name+suffix, func(t *testing.T) {
				// Real servers need seconds to restart and to close idle connections. Embedded nodes must not run meanwhile:
				// while a server starts, its process has copies of their sockets, so a killed connection stays open.
				if name == "real" {
					t.Parallel()
				}
				run(t, func(c *harness.Cluster) { loseIdleConnections(c, withTLS) })
			})
		}
	}
}

func loseIdleConnections(c *harness.Cluster, withTLS bool) {
	var i *idleClient
	if withTLS {
		proxies := c.StartProxies(true)
		i = connectIdle(c, proxies.Use)
		i.proxies = proxies
	} else {
		i = connectIdle(c)
	}
	for range 3 {
		i.survive("killed", i.kill)
	}
	i.survive("restarted", i.restart)
	if c.Faults == nil {
		i.survive("timed out", i.timeOut)
	}
}

// An in-memory connection has no socket to inspect. The client has to read from the connection to find out whether it
// is closed.
func TestLostIdleConnectionsInMemoryCostNoError(t *testing.T) {
	cfg := harness.Config{Client: harness.NoRetries}
	cfg.Embedded(t, func(c *harness.Cluster) {
		for round := range 3 {
			c.OpenConnections(c.Client)
			for _, addr := range c.Masters() {
				time.Sleep(time.Second)
				c.MustDo(addr, "client", "kill", "type", "normal")
			}
			synctest.Wait()
			start, list := time.Now(), harness.KeyOn(0, "list")
			for i := range c.Masters() {
				require.EqualValues(c.T, round+1, c.Client.Incr(c.T.Context(), harness.KeyOn(i, "n")).Val())
			}
			require.NoError(c.T, c.Client.RPush(c.T.Context(), list, "x").Err())
			require.NoError(c.T, c.Client.BLPop(c.T.Context(), 0, list).Err())
			require.Zero(c.T, time.Since(start))
		}
		require.Zero(c.T, c.Client.Stats().Retries)
	})
}

// A TLS peer sends a close_notify alert before it closes a connection. Once this alert has arrived, the client must
// send nothing more on the connection.
func TestNothingIsSentAfterTheEndOfTLS(t *testing.T) {
	harness.Config{Masters: 1}.Sockets(t, func(c *harness.Cluster) {
		proxies := c.StartProxies(true)
		client := c.Connect(harness.NoRetries, proxies.Use)
		const rounds = 10
		for n := range rounds {
			require.NoError(c.T, client.Incr(c.T.Context(), "n").Err(), "round %d", n)
			answered := time.Now()
			c.Eventually("the connection is idle", func() bool { return time.Since(answered) > time.Millisecond })
			proxies.Close()
		}
		require.Equal(c.T, fmt.Sprint(rounds), client.Get(c.T.Context(), "n").Val())
	})
}

// afterAnHour returns a function that sleeps for an hour of virtual time, calls the function `happen`, and then waits
// until the client has noticed the effect. On real servers, the returned function only calls `happen`.
func afterAnHour(c *harness.Cluster, happen func()) func() {
	return func() {
		if c.Faults == nil {
			happen()
			return
		}
		time.Sleep(time.Hour)
		happen()
		synctest.Wait()
	}
}

func TestResetByALoadBalancerCostsNoError(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		proxies := c.StartProxies(false)
		i := connectIdle(c, proxies.Use)
		for range 3 {
			i.survive("reset", afterAnHour(c, func() {
				proxies.Reset()
				c.Eventually("all connections are reset", proxies.Idle)
			}))
		}
	})
}

func TestRestartAfterAnHourCostsNoError(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		i := connectIdle(c)
		for range 3 {
			i.survive("restarted", afterAnHour(c, i.restart))
		}
	})
}

// The client has separate connections for loading the slot map. The next refresh must succeed even if these
// connections were closed while the client was idle.
func TestLostConnectionCostsNoRefreshAnError(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		client, events := c.Watch(c.Direct)
		for range 5 {
			require.NoError(c.T, client.Refresh(c.Context()))
			afterAnHour(c, func() {
				killed := int64(0)
				for _, addr := range c.Addrs() {
					killed += c.MustDo(addr, "client", "kill", "type", "normal").(int64)
				}
				require.Positive(c.T, killed)
			})()
		}
		require.NoError(c.T, client.Close())
		for _, refresh := range events.Of(harness.Refreshed) {
			require.NoError(c.T, refresh.Detail.(routing.Refresh).Err)
		}
	})
}

// The client cannot check whether a connection is still open if the net.Conn hides its socket. The client may then
// send a write command on a closed connection. It cannot tell whether that command ran, so it must report an unknown
// outcome.
func TestWriteToALostConnectionIsReportedTruly(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		client, ctx := c.Connect(func(o *slotmesh.Options) { o.RefreshInterval = 0 }), c.Context()
		keys := harness.KeysOfMasters(client, 1)
		for _, key := range keys {
			require.NoError(c.T, client.Set(ctx, key, "x", 0).Err())
		}
		kill := func() {
			for _, addr := range c.Addrs() {
				c.MustDo(addr, "client", "kill", "type", "normal")
			}
		}
		kill()
		for _, key := range keys {
			require.Equal(c.T, "x", client.Get(ctx, key).Val())
		}
		kill()
		for _, key := range keys {
			if err := client.Incr(ctx, key+"n").Err(); err != nil {
				var failed *slotmesh.Error
				require.ErrorAs(c.T, err, &failed)
				require.Equal(c.T, routing.Unknown, failed.Outcome)
				require.False(c.T, slotmesh.SafeToRetry(failed))
			}
			require.NoError(c.T, client.Incr(slotmesh.Idempotent(ctx), key+"n").Err())
		}
	})
}
