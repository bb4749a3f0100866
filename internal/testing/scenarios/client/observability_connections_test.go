//go:build integration

package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// PoolStats records a hit for each request that finds an open connection. A pipeline or a batch adds one hit
// per node.
func TestPoolStatsCountHits(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, client := c.Context(), c.Connect(func(o *slotmesh.Options) { o.Addrs = o.Addrs[:1] })
		keys := []string{harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "c")}
		first := client.PoolStats()
		require.NoError(c.T, client.MSet(ctx, keys[0], 1, keys[1], 1, keys[2], 1).Err())
		before := client.PoolStats()
		require.Equal(c.T, first.Hits, before.Hits, "no connection for commands was open")
		require.Equal(c.T, first.Misses+3, before.Misses)

		for range 5 {
			require.NoError(c.T, client.Get(ctx, keys[0]).Err())
		}
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range keys {
				p.Get(ctx, key)
				p.Get(ctx, key)
			}
			return nil
		})
		require.NoError(c.T, err)
		_, err = batch.MGet(ctx, client, keys[:2])
		require.NoError(c.T, err)
		after := client.PoolStats()
		require.EqualValues(c.T, 5+3+2, after.Hits-before.Hits)
		require.Equal(c.T, before.Misses, after.Misses)
	})
}

// dialHook is a hook that calls the given function for each dial.
type dialHook func(ctx context.Context, err error)

func (dialHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (dialHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
func (h dialHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr)
		h(ctx, err)
		return conn, err
	}
}

// While a node is unreachable, most dials to it are background attempts to reconnect. Only a few dials are caused by
// the application's calls. A hook must be able to tell the two kinds apart.
func TestHooksRecognizeBackgroundDials(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect()
		synctest.Wait() // Connect may return while queries to some seeds are still running
		var ofCalls, ofClient atomic.Int64
		client.AddHook(dialHook(func(ctx context.Context, err error) {
			switch {
			case client.IsBackgroundDial(ctx):
				ofClient.Add(1)
			case err != nil:
				ofCalls.Add(1)
			}
		}))
		require.NoError(c.T, client.Set(c.Context(), harness.KeyOn(0, "k"), 1, 0).Err())
		require.Zero(c.T, ofClient.Load())

		require.NoError(c.T, c.Kill(c.Masters()[0]))
		for end := time.Now().Add(time.Minute); time.Now().Before(end); {
			require.Error(c.T, client.Get(c.Within(time.Second), harness.KeyOn(0, "k")).Err())
		}
		require.LessOrEqual(c.T, ofCalls.Load(), int64(3), "the breaker opens after three failures")
		require.Greater(c.T, ofClient.Load(), int64(60))
	})
}
