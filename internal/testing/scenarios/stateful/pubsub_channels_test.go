//go:build integration

package stateful_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// receive returns the next message. It skips confirmations of subscriptions.
func receive(c *harness.Cluster, from *redis.PubSub) *redis.Message {
	c.T.Helper()
	m, err := from.ReceiveMessage(c.Context())
	require.NoError(c.T, err)
	return m
}

// awaitSubscriptions waits until n subscriptions are confirmed.
func awaitSubscriptions(c *harness.Cluster, from *redis.PubSub, n int) {
	c.T.Helper()
	for range n {
		m, err := from.Receive(c.Context())
		require.NoError(c.T, err)
		require.IsType(c.T, new(redis.Subscription), m)
	}
}

func TestOnePubSubHasChannelsOfAllNodes(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for _, protocol := range []int{2, 3} {
			testChannels(c, c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol }))
		}
	})
}

func testChannels(c *harness.Cluster, client *slotmesh.Client) {
	ctx, t := c.Context(), c.T
	ps := client.Subscribe(ctx, "a", "b")
	require.NoError(t, ps.PSubscribe(ctx, "p*"))
	require.NoError(t, ps.SSubscribe(ctx, "s1", "s2", "s3", "s4"))
	awaitSubscriptions(c, ps, 7)

	require.NoError(t, client.Publish(ctx, "b", "1").Err())
	require.Equal(t, &redis.Message{Channel: "b", Payload: "1"}, receive(c, ps))
	require.NoError(t, client.Publish(ctx, "pq", "2").Err())
	require.Equal(t, &redis.Message{Pattern: "p*", Channel: "pq", Payload: "2"}, receive(c, ps))
	for _, channel := range []string{"s1", "s2", "s3", "s4"} {
		require.NoError(t, client.SPublish(ctx, channel, "3").Err())
		require.Equal(t, &redis.Message{Channel: channel, Payload: "3"}, receive(c, ps))
	}
	require.LessOrEqual(t, client.Stats().PubSub.Conns, 3, "one for each node")

	require.NoError(t, ps.Close())
	c.Eventually("no connection is left", func() bool { return client.Stats().PubSub.Conns == 0 })
}
