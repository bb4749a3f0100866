//go:build integration

package client_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// gathering returns an auto-pipeliner that puts concurrent calls into one batch.
func (c *cluster) gathering() *redis.AutoPipeliner {
	auto, err := c.Client.AutoPipelineWithOptions(&redis.AutoPipelineOptions{MaxFlushDelay: 50 * time.Millisecond})
	require.NoError(c.T, err)
	return auto
}

func TestAutoPipelinedGetLeavesAHungReplicaBesideACostlyRead(t *testing.T) {
	key := harness.KeyOn(0, "set")
	for _, costly := range []func(context.Context, redis.Cmdable){
		func(ctx context.Context, c redis.Cmdable) { c.SInter(ctx, key, key) },
		func(ctx context.Context, c redis.Cmdable) { c.EvalRO(ctx, "return 1", []string{key}) },
	} {
		embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
			ctx, auto := c.T.Context(), c.gathering()
			c.reads(ctx, 0, 10)
			c.PauseNodes(c.replicas(0)...)
			c.Callers.Go(func() { costly(ctx, auto) })
			begun := time.Now()
			require.NoError(c.T, auto.Get(ctx, harness.KeyOn(0, "0")).Err())
			require.Less(c.T, time.Since(begun), time.Second)
			c.Callers.Wait()
		}, readingFrom(routing.PreferReplica))
	}
}

func TestAutoPipelinedGetLeavesAHungReplicaBehindAHugeRange(t *testing.T) {
	embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
		ctx, auto := c.T.Context(), c.gathering()
		require.NoError(c.T, c.Client.RPush(ctx, "list", strings.Repeat("x", 1<<20)).Err())
		time.Sleep(time.Second)
		for range 2 { // the second read opens the connection for huge replies
			require.Len(c.T, c.Client.LRange(ctx, "list", 0, -1).Val(), 1)
		}
		c.PauseNodes(c.replicas(0)...)
		c.Callers.Go(func() { auto.LRange(ctx, "list", 0, -1) })
		time.Sleep(time.Millisecond)
		begun := time.Now()
		require.NoError(c.T, auto.Get(ctx, harness.KeyOn(0, "0")).Err())
		require.Less(c.T, time.Since(begun), time.Second)
		c.Callers.Wait()
	}, readingFrom(routing.PreferReplica))
}

func TestAutoPipelinedBatchOfCostlyReadsRunsOnce(t *testing.T) {
	embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
		ctx, auto, key := c.T.Context(), c.gathering(), harness.KeyOn(0, "set")
		runs := c.makeSlow("sinter")
		c.Callers.Go(func() { auto.SUnion(ctx, key, key) })
		require.NoError(c.T, auto.SInter(ctx, key, key).Err())
		c.Callers.Wait()
		require.Equal(c.T, []int{0, 1}, runs())
	}, readingFrom(routing.PreferReplica))
}

func TestSlowGeoSearchRunsOnce(t *testing.T) {
	embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
		runs := c.makeSlow("geosearch")
		require.NoError(c.T, c.Client.Do(c.T.Context(), "geosearch", "places", "fromlonlat", 10, 50, "byradius", 900, "km", "asc", "count", 5).Err())
		require.Equal(c.T, []int{0, 1}, runs())
	}, readingFrom(routing.PreferReplica))
}

func TestSlowSampleOfAKeyThatWasHugeRunsOnce(t *testing.T) {
	large := strings.Repeat("x", 1<<20)
	for read, write := range map[string][]any{
		"srandmember": {"sadd", "k", large}, "hrandfield": {"hset", "k", large, 1}, "zrandmember": {"zadd", "k", 1, large},
	} {
		t.Run(read, func(t *testing.T) {
			embedded(t, harness.Config{Masters: 1, Replicas: 1}, func(c *cluster) {
				ctx := c.T.Context()
				require.NoError(c.T, c.Client.Do(ctx, write...).Err())
				time.Sleep(time.Second)
				require.Len(c.T, c.Client.Do(ctx, read, "k", 10).Val(), 1)
				runs := c.makeSlow(read)
				require.NoError(c.T, c.Client.Do(ctx, read, "k", 10).Err())
				require.Equal(c.T, []int{0, 1}, runs())
			}, readingFrom(routing.PreferReplica))
		})
	}
}
