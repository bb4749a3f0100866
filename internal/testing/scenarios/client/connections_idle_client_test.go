//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// idleClient tests a client whose connections are closed or time out while it is idle. The commands that it sends
// afterwards must succeed and run exactly once.
type idleClient struct {
	*harness.Cluster
	client  *slotmesh.Client
	proxies *harness.Proxies // nil if the client connects directly
	sums    map[string]int   // the values that the counters must have
}

func connectIdle(c *harness.Cluster, change ...func(*slotmesh.Options)) *idleClient {
	client := c.Connect(append([]func(*slotmesh.Options){c.Direct, harness.NoRetries}, change...)...)
	return &idleClient{Cluster: c, client: client, sums: make(map[string]int)}
}

// openSeveral opens several connections to each node: the connection that most commands share, and some
// connections for blocking commands.
func openSeveral(c *harness.Cluster, client *slotmesh.Client) {
	c.T.Helper()
	const each = 4
	ctx, keys := c.Context(), harness.KeysOfMasters(client, 1)
	var blocked sync.WaitGroup
	for _, key := range keys {
		require.NoError(c.T, client.Set(ctx, key, "x", 0).Err())
		for range each {
			blocked.Go(func() { client.BLPop(ctx, harness.Timeout, key+"list") })
		}
	}
	for _, addr := range c.Masters() {
		c.Eventually("all pops wait", func() bool {
			return strings.Contains(c.MustDo(addr, "info", "clients").(string), fmt.Sprintf("blocked_clients:%d\r", each))
		})
	}
	for _, key := range keys {
		require.NoError(c.T, client.RPush(ctx, key+"list", "1", "2", "3", "4").Err())
	}
	blocked.Wait()
	require.GreaterOrEqual(c.T, int(client.PoolStats().IdleConns), len(keys)*each)
}

// survive calls the function `happen`, which breaks the connections of the idle client. Afterwards, survive sends
// commands of all kinds concurrently and checks that they succeed.
func (i *idleClient) survive(what string, happen func()) {
	i.T.Helper()
	openSeveral(i.Cluster, i.client)
	happen()
	var callers sync.WaitGroup
	for n, key := range harness.KeysOfMasters(i.client, 17) {
		key += "n"
		callers.Go(func() {
			if err := i.burst(i.Context(), key, n); err != nil {
				i.T.Errorf("%s: %v", what, err)
			}
		})
		i.sums[key] += incrementsPerBurst
	}
	callers.Wait()
	for key, sum := range i.sums {
		got, err := i.client.Get(i.Context(), key).Int()
		require.NoError(i.T, err)
		require.Equal(i.T, sum, got, "%s: each INCR of %s ran once", what, key)
	}
	require.Zero(i.T, i.client.Stats().Retries)
}

const incrementsPerBurst = 20

// burst makes calls of several kinds. It increments the key with a single INCR, a pipeline and a transaction. It also
// pushes an element to a list and pops it again, and sends an MSET to all masters. n selects which kind of call comes
// first.
func (i *idleClient) burst(ctx context.Context, key string, n int) (err error) {
	list := key + "list"
	pair := func(p redis.Pipeliner) error {
		p.Incr(ctx, key)
		p.Incr(ctx, key)
		return nil
	}
	ways := []func() error{
		func() error { return i.client.Incr(ctx, key).Err() },
		func() error { _, err := i.client.Pipelined(ctx, pair); return err },
		func() error { _, err := i.client.TxPipelined(ctx, pair); return err },
		func() error {
			return errors.Join(i.client.RPush(ctx, list, key).Err(), i.client.BLPop(ctx, harness.Timeout, list).Err())
		},
		func() error {
			return i.client.MSet(ctx, harness.KeyOn(0, "x"), "x", harness.KeyOn(1, "x"), "x", harness.KeyOn(2, "x"), "x").Err()
		},
	}
	for k := range incrementsPerBurst / 5 * len(ways) {
		err = errors.Join(err, ways[(n+k)%len(ways)]())
	}
	return err
}

// kill makes the nodes close all connections of clients.
func (i *idleClient) kill() {
	for _, addr := range i.Addrs() {
		require.Positive(i.T, i.MustDo(addr, "client", "kill", "type", "normal"))
	}
	i.awaitProxies()
}

// restart restarts all nodes, which lose their data.
func (i *idleClient) restart() {
	for _, addr := range i.Addrs() {
		require.NoError(i.T, i.Restart(i.Context(), addr))
	}
	require.NoError(i.T, i.WaitReady())
	clear(i.sums)
	i.awaitProxies()
}

// timeOut makes the nodes close all idle connections. It sets their idle timeout to one second, waits until the
// connections are closed, and switches the timeout off again.
func (i *idleClient) timeOut() {
	for _, addr := range i.Addrs() {
		i.MustDo(addr, "config", "set", "timeout", 1)
	}
	for _, addr := range i.Addrs() {
		i.Eventually("all connections are closed", func() bool {
			list, err := i.Do(i.Context(), addr, "client", "list", "type", "normal")
			return err == nil && strings.Count(fmt.Sprint(list), "\n") == 1 // CLIENT LIST shows only the connection that asked for the list
		})
		i.MustDo(addr, "config", "set", "timeout", 0)
	}
	i.awaitProxies()
}

// awaitProxies waits until the proxies have closed the connections too.
func (i *idleClient) awaitProxies() {
	if i.proxies != nil {
		i.Eventually("the proxies have closed the connections", i.proxies.Idle)
	}
}
