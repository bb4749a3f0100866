//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// startStandalone starts a server without cluster mode and returns its address.
func startStandalone(t *testing.T, lines ...string) (server *realcluster.Cluster, addr string) {
	server = realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: lines})
	return server, server.Addrs()[0]
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// useAsService uses the client as a typical service does. The server can be a cluster or a standalone server.
func useAsService(t *testing.T, client redis.UniversalClient) {
	ctx := within(t)
	require.NoError(t, client.MSet(ctx, "a", 1, "b", 2, "c", 3).Err())
	require.Equal(t, []any{"1", "2", nil}, client.MGet(ctx, "a", "b", "missing").Val())
	require.EqualValues(t, 3, client.DBSize(ctx).Val())
	_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Incr(ctx, "{x}1")
		p.Incr(ctx, "{x}2")
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "a").Err() }, "a"))
	sub := client.Subscribe(ctx, "news")
	defer sub.Close()
	_, err = sub.Receive(ctx)
	require.NoError(t, err)
	require.NoError(t, client.Publish(ctx, "news", "hello").Err())
	message, err := sub.ReceiveMessage(ctx)
	require.NoError(t, err)
	require.Equal(t, "hello", message.Payload)
	require.EqualValues(t, 3, client.Del(ctx, "a", "b", "c", "d").Val())
}

func TestSameProgramRunsWithClusterAndWithOneServer(t *testing.T) {
	t.Run("cluster", func(t *testing.T) {
		harness.Real(t, func(c *harness.Cluster) {
			client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: c.Addrs()})
			defer client.Close()
			useAsService(t, client)
		})
	})
	t.Run("one address of a cluster", func(t *testing.T) {
		harness.Real(t, func(c *harness.Cluster) {
			client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: c.Addrs()[:1]})
			defer client.Close()
			useAsService(t, client)
			require.Len(t, client.SlotMap().Shards(), 3)
			require.ErrorIs(t, client.Rename(within(t), "a", "b").Err(), slotmesh.ErrCrossSlot)
		})
	})
	t.Run("one server", func(t *testing.T) {
		server, addr := startStandalone(t)
		client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{addr}, DB: 5, ReadOnly: true})
		defer client.Close()
		useAsService(t, client)
		info, err := server.Do(within(t), addr, "info", "keyspace")
		require.NoError(t, err)
		require.Contains(t, info, "db5:keys=2")
		require.NotContains(t, info, "db0:")
	})
}

func TestStandaloneServerMayRestart(t *testing.T) {
	server, addr := startStandalone(t)
	ctx := within(t)
	client := harness.Connect(t, slotmesh.Options{Addrs: []string{addr}, AllowStandalone: true, RefreshInterval: 50 * time.Millisecond})
	for range 3 {
		require.NoError(t, server.Kill(addr))
		restarted := make(chan error, 1)
		go func() { restarted <- server.Restart(ctx, addr) }()
		require.NoError(t, client.Set(ctx, "k", "v", 0).Err(), "the write waits for the server")
		require.NoError(t, <-restarted)
	}
	require.Len(t, client.SlotMap().Nodes(), 1)
}

func TestStandaloneServerIsRejectedQuickly(t *testing.T) {
	_, one := startStandalone(t)
	_, other := startStandalone(t)
	for name, client := range map[string]*slotmesh.Client{
		"NewClusterClient":                    slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: []string{one}}),
		"several servers with different keys": slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{one, other}}),
	} {
		err := client.Get(within(t), "k").Err()
		require.ErrorContains(t, err, one+": not a cluster node", name)
		require.ErrorContains(t, err, "NewUniversalClient", name)
		require.NotContains(t, err.Error(), "AllowStandalone", "the options of go-redis have no such field")
		require.Zero(t, client.Stats().Retries)
		require.NoError(t, client.Close())
	}
}

func TestErrorForTheURLOfAStandaloneServerNamesItsParameter(t *testing.T) {
	_, addr := startStandalone(t)
	opts, err := slotmesh.ParseURL("redis://" + addr)
	require.NoError(t, err)
	err = harness.ConnectError(t, opts)
	require.ErrorContains(t, err, "standalone=true")
	opts, err = slotmesh.ParseURL("redis://" + addr + "?standalone=true")
	require.NoError(t, err)
	require.NoError(t, harness.Connect(t, opts).Ping(within(t)).Err())
}

func TestClusterSlotsMakesAClusterOfStandaloneServers(t *testing.T) {
	first, a := startStandalone(t)
	second, b := startStandalone(t)
	replica, r := startStandalone(t, fmt.Sprintf("replicaof %s", strings.Replace(a, ":", " ", 1)))
	ctx := within(t)
	require.Eventually(t, func() bool {
		info, err := replica.Do(ctx, r, "info", "replication")
		return err == nil && strings.Contains(fmt.Sprint(info), "master_link_status:up")
	}, harness.Timeout, 10*time.Millisecond)
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{
		ReadOnly: true,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{
				{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: a}, {Addr: r}}},
				{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: b}}},
			}, nil
		},
	})
	defer client.Close()
	low, high := harness.KeyIn(1, "k"), harness.KeyIn(16000, "k")
	require.NoError(t, client.MSet(ctx, low, "low", high, "high").Err())
	for server, key := range map[*realcluster.Cluster]string{first: low, second: high} {
		keys, err := server.Do(ctx, server.Addrs()[0], "keys", "*")
		require.NoError(t, err)
		require.Equal(t, []any{key}, keys)
	}
	require.Eventually(t, func() bool { return client.Get(ctx, low).Val() == "low" }, harness.Timeout, time.Millisecond)
	stats, err := replica.Do(ctx, r, "info", "commandstats")
	require.NoError(t, err)
	require.Contains(t, stats, "cmdstat_get:", "ReadOnly reads from the replica")
}

// streamingProvider is a StreamingCredentialsProvider. A test can change its credentials.
type streamingProvider struct {
	mu       sync.Mutex
	current  auth.Credentials
	listener auth.CredentialsListener
	active   int // number of active subscriptions to the credentials
}

func (p *streamingProvider) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener = l
	p.active++
	return p.current, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.active--
		return nil
	}, nil
}

func (p *streamingProvider) change(user, password string) {
	p.mu.Lock()
	p.current = auth.NewBasicCredentials(user, password)
	l := p.listener
	p.mu.Unlock()
	l.OnNext(p.current)
}

func TestChangedCredentialsReachOpenConnections(t *testing.T) {
	server, addr := startStandalone(t, "user ada on >1 ~* &* +@all", "user bob on >2 ~* &* +@all")
	ctx := within(t)
	provider := &streamingProvider{current: auth.NewBasicCredentials("ada", "1")}
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{
		Addrs: []string{addr}, ClientName: "service", StreamingCredentialsProvider: provider,
	})
	defer client.Close()
	require.Nil(t, provider.listener, "nothing happens before the first command")
	require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
	dials := client.PoolStats().Misses
	users := func(user string) int {
		list, err := server.Do(ctx, addr, "client", "list")
		require.NoError(t, err)
		n := 0
		for line := range strings.Lines(fmt.Sprint(list)) {
			if strings.Contains(line, "name=service") && strings.Contains(line, "user="+user) {
				n++
			}
		}
		return n
	}
	require.Positive(t, users("ada"))
	provider.change("bob", "2")
	require.Eventually(t, func() bool { return users("ada") == 0 && users("bob") > 0 }, harness.Timeout, time.Millisecond)
	require.NoError(t, client.Set(ctx, "k", "v", 0).Err())
	require.Equal(t, dials, client.PoolStats().Misses, "the connection is still the same")
	require.Equal(t, 1, provider.active)
	require.NoError(t, client.Close())
	require.Zero(t, provider.active)
}
