//go:build integration

package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestCommandsThatAreAnsweredAtOnceNeedNoConnectionOfTheirOwn(t *testing.T) {
	key := harness.KeyOn(0, "stream")
	for name, call := range map[string]func(context.Context, *slotmesh.Client) error{
		"XREAD": func(ctx context.Context, client *slotmesh.Client) error {
			return client.XRead(ctx, &redis.XReadArgs{Streams: []string{key, "0"}, Block: -1}).Err()
		},
		"XREADGROUP": func(ctx context.Context, client *slotmesh.Client) error {
			return client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{key, ">"}, Block: -1}).Err()
		},
		"XREAD in a transaction": func(ctx context.Context, client *slotmesh.Client) error {
			_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Do(ctx, "xread", "streams", key, 0); return nil })
			return err
		},
		"JSON.GET": func(ctx context.Context, client *slotmesh.Client) error {
			if err := client.Do(ctx, "json.get", key).Err(); !redis.HasErrorPrefix(err, "unknown command") { // embedded nodes have no modules
				return err
			}
			return redis.Nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, master := c.Context(), c.Masters()[0]
				require.NoError(c.T, c.Client.XGroupCreateMkStream(ctx, key, "g", "0").Err())
				c.SetLatency(time.Millisecond)
				before := c.Network.Dials(master)
				var callers sync.WaitGroup
				for range 100 {
					callers.Go(func() { assert.ErrorIs(c.T, call(ctx, c.Client), redis.Nil) })
				}
				callers.Wait()
				require.LessOrEqual(c.T, c.Network.Dials(master)-before, 1)
			})
		})
	}
}
