//go:build integration

package stateful_test

import (
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestPatternSurvivesTheLossOfItsNode(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) { losePatternNode(c, outage.Begin) })
		})
	}
	harness.Real(t, func(c *harness.Cluster) {
		c.Discard()
		losePatternNode(c, (*harness.Cluster).Kill)
	})
}

// losePatternNode subscribes to a pattern and calls lose to take down the node that holds the subscription.
// The client must resubscribe and then receive messages from all remaining nodes.
func losePatternNode(c *harness.Cluster, lose func(c *harness.Cluster, addr string) error) {
	ps := c.Client.PSubscribe(c.Context(), "news:*")
	defer ps.Close()
	expect := func(want any) {
		c.T.Helper()
		got, err := ps.ReceiveTimeout(c.Context(), harness.Timeout)
		require.NoError(c.T, err)
		require.Equal(c.T, want, got)
	}
	publish := func(addr string) {
		c.MustDo(addr, "publish", "weather", "does not match")
		c.MustDo(addr, "publish", "news:sport", addr)
		expect(&redis.Message{Pattern: "news:*", Channel: "news:sport", Payload: addr})
	}
	confirmation := &redis.Subscription{Kind: "psubscribe", Channel: "news:*", Count: 1}
	expect(confirmation)
	var nodes []string
	c.Eventually("one node has a subscriber", func() bool { nodes = subscriberNodes(c); return len(nodes) == 1 })

	require.NoError(c.T, lose(c, nodes[0]))
	expect(confirmation)
	for _, addr := range c.Masters() {
		if !slices.Contains(nodes, addr) {
			publish(addr)
		}
	}
	c.Eventually("the gap is counted", func() bool { return c.Client.Stats().PubSub.Resubscribed > 0 })
}
