//go:build integration

package failures_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestHugeReplyFailsAtItsAnnouncement(t *testing.T) {
	for reply, option := range map[string]string{
		"$536870913\r\n":        "Limits.BulkBytes",
		"*1\r\n$2000000000\r\n": "Limits.BulkBytes",
		"*2000000000\r\n":       "Limits.ReplyBytes",
	} {
		harness.Embedded(t, func(c *harness.Cluster) {
			var asked atomic.Int64
			c.Network.Intercept(func(_ string, args []string) string {
				if args[len(args)-1] != "huge" {
					return ""
				}
				asked.Add(1)
				return reply
			})
			client := c.Connect()
			err := client.Get(c.Context(), "huge").Err()
			require.ErrorIs(c.T, err, slotmesh.ErrReplyTooLarge)
			require.ErrorContains(c.T, err, option)
			require.False(c.T, slotmesh.SafeToRetry(err))
			require.EqualValues(c.T, 1, asked.Load())
			c.RequireWorks(client)
		})
	}
}

func TestOnlyTheReadWithTheTooLargeReplyFails(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const limit = 10_000
		ctx := c.Context()
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.BulkBytes, o.Limits.ReplyBytes = limit, 3*limit })
		fits, long := harness.KeyOn(0, "fits"), harness.KeyOn(0, "long")
		require.NoError(c.T, client.MSet(ctx, fits, strings.Repeat("x", limit), long, strings.Repeat("x", limit+1)).Err())

		p := client.Pipeline()
		before, tooLong, between := p.Get(ctx, fits), p.Get(ctx, long), p.MGet(ctx, fits, fits)
		tooMany, after := p.MGet(ctx, fits, fits, fits), p.Get(ctx, fits)
		_, err := p.Exec(ctx)
		require.ErrorIs(c.T, err, slotmesh.ErrReplyTooLarge)
		require.ErrorContains(c.T, tooLong.Err(), "Limits.BulkBytes")
		require.ErrorContains(c.T, tooMany.Err(), "Limits.ReplyBytes")
		require.Len(c.T, before.Val(), limit)
		require.Len(c.T, between.Val(), 2)
		require.Len(c.T, after.Val(), limit)
	})
}

func TestReadOfAnotherCallerSurvivesATooLargeReply(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.Fill()
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.BulkBytes = 10_000 })
		long := harness.KeyOn(0, "long")
		require.NoError(c.T, client.Set(c.Context(), long, strings.Repeat("x", 10_001), 0).Err())
		c.SetLatency(time.Millisecond)
		failed := make(chan error, 1)
		go func() { failed <- client.Get(c.T.Context(), long).Err() }()
		synctest.Wait()
		require.NoError(c.T, client.Get(c.Context(), harness.KeyOn(0, "0")).Err())
		require.ErrorIs(c.T, <-failed, slotmesh.ErrReplyTooLarge)
	})
}

func TestSubscriptionIsRenewedAfterATooLargeMessage(t *testing.T) {
	// Use only one node. With several nodes, another node could deliver the large message again after the client has
	// renewed its subscription.
	harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client := c.Connect(func(o *slotmesh.Options) { o.Limits.BulkBytes = 10_000 })
		subscriber := client.Subscribe(ctx, "news")
		defer subscriber.Close()
		for _, size := range []int{10_001, 10_000} {
			confirmation, err := subscriber.Receive(ctx)
			require.NoError(c.T, err)
			require.IsType(c.T, &redis.Subscription{}, confirmation)
			require.NoError(c.T, client.Publish(ctx, "news", strings.Repeat("x", size)).Err())
		}
		message, err := subscriber.ReceiveMessage(ctx)
		require.NoError(c.T, err)
		require.Len(c.T, message.Payload, 10_000)
	})
}
