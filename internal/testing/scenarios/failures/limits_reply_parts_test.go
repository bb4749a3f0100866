//go:build integration

package failures_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const partBytes = 100_000 // more than one read of a connection brings

// connectWithLimit returns a client that accepts the replies for four of the keys, and nine keys in different slots.
func connectWithLimit(c *harness.Cluster) (client *slotmesh.Client, keys []string) {
	for i := range 9 {
		keys = append(keys, fmt.Sprint("part:", i))
		require.NoError(c.T, c.Client.Set(c.Context(), keys[i], strings.Repeat("x", partBytes), 0).Err())
	}
	return c.Connect(func(o *slotmesh.Options) { o.Limits.ReplyBytes = 4*partBytes + 1000 }), keys
}

func requireTooLarge(t testing.TB, err error) {
	t.Helper()
	require.ErrorIs(t, err, slotmesh.ErrReplyTooLarge)
	require.ErrorContains(t, err, "Limits.ReplyBytes")
}

func TestPartsOfAnMGetAddUp(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client, keys := connectWithLimit(c)
		for range 3 {
			requireTooLarge(c.T, client.MGet(ctx, keys...).Err())
			require.NoError(c.T, client.MGet(ctx, keys[:4]...).Err())
		}
	})
}

// An idleHook passes everything on.
type idleHook struct{}

func (idleHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (idleHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (idleHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestPartsOfABatchDoNotAddUp(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		client, keys := connectWithLimit(c)
		_, err := batch.MGet(c.Context(), client, keys)
		require.NoError(c.T, err)
		client.AddHook(idleHook{})
		_, err = batch.MGet(c.Context(), client, keys)
		require.NoError(c.T, err)
	})
}

func TestTooManyPartsFailNoOtherCommandOfTheirPipeline(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client, keys := connectWithLimit(c)
		queue := harness.KeyOn(0, "queue")
		require.NoError(c.T, client.RPush(ctx, queue, "job").Err())

		p := client.Pipeline()
		before, tooLarge, pop, after := p.MGet(ctx, keys[:4]...), p.MGet(ctx, keys...), p.LPop(ctx, queue), p.MGet(ctx, keys[5:]...)
		_, err := p.Exec(ctx)
		requireTooLarge(c.T, err)
		requireTooLarge(c.T, tooLarge.Err())
		require.Equal(c.T, "job", pop.Val())
		for _, fits := range []*redis.SliceCmd{before, after} {
			require.NoError(c.T, fits.Err())
			require.Len(c.T, fits.Val()[3], partBytes)
		}
	})
}

func TestRepliesOfAllNodesAddUp(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Network.Intercept(func(_ string, args []string) string {
			if args[len(args)-1] != "long*" {
				return ""
			}
			return fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", partBytes, strings.Repeat("x", partBytes))
		})
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.ReplyBytes = 3 * partBytes / 2 })
		requireTooLarge(c.T, client.Keys(c.Context(), "long*").Err())
		requireTooLarge(c.T, client.PubSubChannels(c.Context(), "long*").Err())
		c.RequireWorks(client)
	})
}

func TestPartThatIsRetriedCountsOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client, _ := connectWithLimit(c)
		keys := []string{harness.KeyOn(0, "cut"), harness.KeyOn(1, "whole")}
		for _, key := range keys {
			require.NoError(c.T, client.Set(c.Context(), key, strings.Repeat("x", 2*partBytes), 0).Err())
		}
		half := fmt.Sprintf("$%d\r\n%s", 2*partBytes, strings.Repeat("x", partBytes))
		cut := c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: keys[0]}, Kind: clustertest.Answer, Reply: half})
		require.NoError(c.T, client.MGet(c.Within(time.Minute), keys...).Err())
		require.Equal(c.T, 1, cut.Hits())
	})
}

func TestStreamsAddUpUnlessAGroupTakesTheirEntries(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client, streams := connectWithLimit(c)
		var ids []string
		for i := range streams {
			streams[i], ids = streams[i]+":stream", append(ids, ">")
			require.NoError(c.T, client.XGroupCreateMkStream(ctx, streams[i], "g", "0").Err())
			require.NoError(c.T, client.XAdd(ctx, &redis.XAddArgs{Stream: streams[i], Values: []string{"f", strings.Repeat("x", partBytes)}}).Err())
		}
		requireTooLarge(c.T, client.XRead(ctx, &redis.XReadArgs{Streams: slices.Clone(streams), ID: "0", Block: -1}).Err())

		taken, err := client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: append(streams, ids...), Block: -1, NoAck: true}).Result()
		require.NoError(c.T, err)
		require.Len(c.T, taken, len(streams))
	})
}
