//go:build integration

package client_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A server with these limits closes the connection of a client that exceeds them.
var limited = harness.Config{Masters: 1, Lines: []string{"client-output-buffer-limit normal 2mb 0 0", "proto-max-bulk-len 1mb"}}

// whileWriting runs f beside callers that write in different ways. None of their calls may fail.
func whileWriting(c *harness.Cluster, f func()) {
	ctx, stop := context.WithCancel(c.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, args := range [][]any{{"incr", "n"}, {"eval", "return redis.call('incr', KEYS[1])", 1, "n"}} {
		write := func() error { return c.Client.Do(c.Context(), args...).Err() }
		if args[0] == "incr" {
			write = func() error { return c.Client.Incr(c.Context(), "n").Err() }
		}
		require.NoError(c.T, write())
		for range 4 {
			writers.Go(func() {
				for ctx.Err() == nil && assert.NoError(c.T, write()) {
				}
			})
		}
	}
	f()
}

func TestOversizedReadFailsOnlyItsCaller(t *testing.T) {
	limited.Real(t, func(c *harness.Cluster) {
		ctx, master := c.Context(), c.Masters()[0]
		for range 40 {
			c.MustDo(master, "rpush", "list", strings.Repeat("v", 100<<10))
		}
		c.MustDo(master, "config", "resetstat")
		whileWriting(c, func() {
			require.Error(c.T, c.Client.LRange(ctx, "list", 0, -1).Err())
			require.Contains(c.T, c.MustDo(master, "info", "commandstats"), "cmdstat_lrange:calls=4,", "as often as go-redis sends it")
			runs := 0
			require.Error(c.T, c.Client.Watch(ctx, func(tx *redis.Tx) error { runs++; return tx.LRange(ctx, "list", 0, -1).Err() }, "list"))
			require.Equal(c.T, 1, runs)
			c.Client.Sort(ctx, "list", &redis.Sort{Alpha: true}) // fails too, except on Valkey 9
			_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.LRange(ctx, "list", 0, -1)
				return p.Del(ctx, "list").Err()
			})
			require.Error(c.T, err)
		})
	})
}

func TestRepliesThatAddUpToTheServersLimitFailNobody(t *testing.T) {
	limited.Real(t, func(c *harness.Cluster) {
		c.MustDo(c.Masters()[0], "set", "page", strings.Repeat("v", 20<<10))
		whileWriting(c, func() {
			for range 5 {
				var readers sync.WaitGroup
				for range 400 {
					readers.Go(func() { assert.NoError(c.T, c.Client.Get(c.Context(), "page").Err()) })
				}
				readers.Wait()
			}
		})
	})
}

func TestOversizedValueFailsOnceWithTheServersReason(t *testing.T) {
	limited.Real(t, func(c *harness.Cluster) {
		for _, client := range []redis.UniversalClient{c.Client, c.Connect(c.Direct)} {
			for _, size := range []int{1<<20 + 1, 30 << 20} {
				ctx, value := c.Context(), make([]byte, size)
				require.ErrorContains(c.T, client.Set(ctx, "k", value, 0).Err(), "invalid bulk length")
				for _, p := range []redis.Pipeliner{client.Pipeline(), client.TxPipeline()} {
					set := p.Set(ctx, "k", value, 0)
					_, err := p.Exec(ctx)
					require.ErrorContains(c.T, err, "invalid bulk length")
					require.ErrorContains(c.T, set.Err(), "invalid bulk length")
				}
			}
		}
		require.Empty(c.T, c.Events.TakeRetries())
	})
}
