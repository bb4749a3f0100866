//go:build integration

package deployments_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The kind of server is unknown before the first call, so each of these calls is the first one of its client.
func TestFirstCallToAPlainServerMayUseAnyKeys(t *testing.T) {
	_, addr := startStandalone(t)
	ctx := within(t)
	twoSlots := func(p redis.Pipeliner) error { p.Incr(ctx, "a"); p.Incr(ctx, "b"); return nil }
	for name, call := range map[string]func(*slotmesh.Client) error{
		"command":     func(c *slotmesh.Client) error { return c.SInter(ctx, "x", "y").Err() },
		"ROLE":        func(c *slotmesh.Client) error { return c.Do(ctx, "role").Err() },
		"transaction": func(c *slotmesh.Client) error { _, err := c.TxPipelined(ctx, twoSlots); return err },
		"Watch": func(c *slotmesh.Client) error {
			return c.Watch(ctx, func(tx *redis.Tx) error { _, err := tx.TxPipelined(ctx, twoSlots); return err }, "a", "b")
		},
	} {
		client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{addr}})
		require.NoError(t, call(client), name)
		require.NoError(t, client.Close())
	}
	strict := harness.Connect(t, slotmesh.Options{Addrs: []string{addr}, AllowStandalone: true})
	require.ErrorIs(t, strict.SInter(ctx, "x", "y").Err(), slotmesh.ErrCrossSlot)
}

func TestUnixSocket(t *testing.T) {
	dir, err := os.MkdirTemp("", "sock") // a path of t.TempDir may be too long for a socket
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "s")
	startStandalone(t, "unixsocket "+strconv.Quote(path))
	ctx := within(t)
	parsed, err := slotmesh.ParseURL("unix://" + path + "?db=3")
	require.NoError(t, err)
	byURL := harness.Connect(t, parsed)
	for name, client := range map[string]*slotmesh.Client{
		"NewClient":          slotmesh.NewClient(&redis.Options{Addr: path, DB: 3}),
		"NewUniversalClient": slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{path}, DB: 3}),
		"ParseURL":           byURL,
	} {
		require.NoError(t, client.Set(ctx, "a", name, 0).Err(), name)
		require.NoError(t, client.Rename(ctx, "a", "b").Err(), name)
		require.Contains(t, client.Info(ctx, "keyspace").Val(), "db3:keys=1,", name)
		keys, _ := client.Scan(ctx, 0, "", 0).Val()
		require.Equal(t, []string{"b"}, keys, name)
		node, err := client.MasterForKey(ctx, "b")
		require.NoError(t, err, name)
		require.Equal(t, name, node.Get(ctx, "b").Val())
		sub := client.Subscribe(ctx, "news")
		_, err = sub.Receive(ctx)
		require.NoError(t, err, name)
		require.NoError(t, errors.Join(sub.Close(), client.Close()))
	}
}

func TestCallWithoutRetriesDoesNotWaitForAPlainServer(t *testing.T) {
	server, addr := startStandalone(t)
	ctx := within(t)
	o := redis.UniversalOptions{Addrs: []string{addr}, MaxRetries: -1}
	clients := []*slotmesh.Client{slotmesh.NewClient(o.Simple()), slotmesh.NewUniversalClient(&o), slotmesh.NewUniversalClient(&o)}
	for _, client := range clients[:2] { // the last one has never seen the server
		require.NoError(t, client.Ping(ctx).Err())
	}
	require.NoError(t, server.Kill(addr))
	for _, client := range clients {
		defer client.Close()
		for range 5 {
			err := client.Get(ctx, "k").Err()
			require.Error(t, err)
			require.NotEqual(t, redis.Nil, err)
			require.NoError(t, ctx.Err(), "the call has waited for its deadline")
		}
		require.Zero(t, client.Stats().Retries)
	}
	require.NoError(t, server.Restart(ctx, addr))
	for _, client := range clients {
		require.Eventually(t, func() bool { return client.Set(ctx, "k", 1, 0).Err() == nil }, harness.Timeout, 10*time.Millisecond)
	}
}

func TestOneAddressOfAClusterKeepsItsRetries(t *testing.T) {
	cluster := realcluster.Start(t, realcluster.Config{Masters: 1})
	ctx, addr := within(t), cluster.Addrs()[0]
	client := slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{addr}, MaxRetries: -1})
	defer client.Close()
	require.NoError(t, client.Ping(ctx).Err())
	_, err := cluster.Do(ctx, addr, "config", "set", "min-replicas-to-write", "1")
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- client.Set(ctx, "k", 1, 0).Err() }()
	require.Eventually(t, func() bool { return client.Stats().Retries > 0 }, harness.Timeout, time.Millisecond)
	_, err = cluster.Do(ctx, addr, "config", "set", "min-replicas-to-write", "0")
	require.NoError(t, err)
	require.NoError(t, <-done)

	plain := slotmesh.NewClient(&redis.Options{Addr: addr})
	defer plain.Close()
	require.Equal(t, "1", plain.Get(ctx, "k").Val(), "NewClient accepts a cluster of one shard")
}

type limiter struct {
	refusal error
	results []error
}

func (l *limiter) Allow() error           { return l.refusal }
func (l *limiter) ReportResult(err error) { l.results = append(l.results, err) }

func TestLimiterDecidesAndLearnsTheResults(t *testing.T) {
	_, addr := startStandalone(t)
	ctx, l := within(t), new(limiter)
	client := slotmesh.NewClient(&redis.Options{Addr: addr, Limiter: l})
	defer client.Close()
	write := func(p redis.Pipeliner) error { p.Incr(ctx, "n"); p.Incr(ctx, "n"); return nil }
	require.Equal(t, redis.Nil, client.Get(ctx, "n").Err())
	_, err := client.Pipelined(ctx, write)
	require.NoError(t, err)
	l.refusal = errors.New("open")
	require.Equal(t, l.refusal, client.Incr(ctx, "n").Err())
	cmds, err := client.Pipelined(ctx, write)
	require.Equal(t, l.refusal, err)
	require.Equal(t, l.refusal, cmds[1].Err())
	require.Equal(t, []error{redis.Nil, nil}, l.results)
	l.refusal = nil
	require.Equal(t, "2", client.Get(ctx, "n").Val())
}

func TestDeleteAndWaitWorkWithFullMemory(t *testing.T) {
	server, addr := startStandalone(t)
	ctx := within(t)
	client := slotmesh.NewClient(&redis.Options{Addr: addr})
	defer client.Close()
	require.NoError(t, client.Set(ctx, "k", 1, 0).Err())
	_, err := server.Do(ctx, addr, "config", "set", "maxmemory", "1")
	require.NoError(t, err)
	p := client.Pipeline()
	deleted, refused, replicas := p.Del(ctx, "k"), p.Set(ctx, "k", 2, 0), p.Do(ctx, "wait", 0, 1)
	_, err = p.Exec(ctx)
	require.True(t, redis.IsOOMError(err) && redis.IsOOMError(refused.Err()), "%v", err)
	require.NoError(t, errors.Join(deleted.Err(), replicas.Err()))
	require.EqualValues(t, 1, deleted.Val())
}

func TestMultiWithoutExecRunsNothing(t *testing.T) {
	_, addr := startStandalone(t)
	ctx := within(t)
	client := slotmesh.NewClient(&redis.Options{Addr: addr})
	defer client.Close()
	p := client.Pipeline()
	p.Do(ctx, "multi")
	p.Incr(ctx, "n")
	_, err := p.Exec(ctx)
	require.ErrorIs(t, err, slotmesh.ErrUnsupported)
	require.Equal(t, redis.Nil, client.Get(ctx, "n").Err())
}
