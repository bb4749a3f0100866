//go:build integration

package stateful_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestSubscribeBeforeTheFirstCommand(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters(), Dialer: c.Network.Dial})
		defer client.Close()
		ps := client.SSubscribe(c.Context(), "a", "b", "c")
		awaitSubscriptions(c, ps, 3)
	})
}

func TestSubscriberLearnsWhyNothingArrives(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		invalid := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"host with blanks:1"}})
		defer invalid.Close()
		_, err := invalid.Subscribe(c.Context(), "a").Receive(c.Context())
		require.ErrorContains(t, err, "host with blanks")

		slot := c.NewSlot()
		channel := harness.KeyIn(slot, "a")
		c.Unserve(slot)
		start := time.Now()
		ps := c.Client.SSubscribe(c.Context(), channel)
		_, err = ps.Receive(c.Context())
		require.ErrorContains(t, err, channel)
		require.ErrorContains(t, err, "still trying")
		require.InDelta(t, 5, time.Since(start).Seconds(), 0.5)
	})
}
