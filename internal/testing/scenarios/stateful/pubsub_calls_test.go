//go:build integration

package stateful_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMessageRightAfterSubscribeArrives(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Masters(), Dialer: c.Network.Dial})
		defer client.Close() // this client has no slot map before its first call
		for i := range 30 {
			channel := fmt.Sprint("reply:", i)
			ps := client.SSubscribe(ctx, channel)
			require.EqualValues(t, 1, c.Client.SPublish(ctx, channel, "x").Val())
			require.Equal(t, "x", (<-ps.Channel()).Payload)
			require.NoError(t, ps.Close())
		}
	})
}

func TestFurtherSubscriptionsAreSentButNotAwaited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		c.SetLatency(10 * time.Millisecond)
		ps := c.Client.SSubscribe(ctx, harness.KeyOn(0, "first"))
		defer ps.Close()
		require.NoError(t, ps.SSubscribe(ctx, harness.KeyOn(1, "needs a connection")))
		require.True(t, c.Network.HasWritten("needs a connection")())
		start := time.Now()
		require.NoError(t, ps.SSubscribe(ctx, harness.KeyOn(0, "has a connection")))
		require.True(t, c.Network.HasWritten("has a connection")())
		require.Zero(t, time.Since(start))
	})
}

func TestSubscribeHardlyWaitsForAnUnavailableNode(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				require.NoError(t, outage.Begin(c, c.Masters()[0]))
				start := time.Now()
				ps := c.Client.SSubscribe(c.Within(100*time.Millisecond), harness.KeyOn(0, "first"))
				defer ps.Close()
				require.LessOrEqual(t, time.Since(start), 100*time.Millisecond, "the deadline ends the wait")
				var waited time.Duration
				for i := range 200 {
					start = time.Now()
					require.NoError(t, ps.SSubscribe(c.Context(), harness.KeyOn(0, fmt.Sprint(i))))
					waited += time.Since(start)
					time.Sleep(100 * time.Millisecond)
				}
				require.LessOrEqual(t, waited, 2*time.Second, "in 20 s")
				require.NoError(t, outage.End(c, c.Masters()[0]))
				c.Eventually("all are subscribed", func() bool { return c.Client.Stats().PubSub.Interrupted == 0 })
			})
		})
	}
}

func TestSubscribeDoesNotWaitOutADialToANodeThatIsDown(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client, key := c.Connect(func(o *slotmesh.Options) { o.DialTimeout = 30 * time.Second }), harness.KeyOn(0, "k")
		require.NoError(c.T, c.Faults.Pause(c.Masters()[0]))
		require.Error(c.T, client.Get(c.Within(3*time.Second), key).Err())
		start := time.Now()
		defer client.SSubscribe(c.Context(), key).Close()
		require.Less(c.T, time.Since(start), 2*time.Second)
	})
}

func TestNobodyIsCountedAfterTheLastHasLeft(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		if c.Faults != nil {
			c.Faults.Fault(clustertest.Fault{
				Match: clustertest.Selector{Command: "sunsubscribe"}, Kind: clustertest.Pass, Delay: 500 * time.Millisecond,
			})
		}
		first, second := c.Client.SSubscribe(ctx, "a"), c.Client.SSubscribe(ctx, "a")
		for i, ps := range []*redis.PubSub{first, second} {
			defer ps.Close()
			require.NoError(t, ps.SUnsubscribe(ctx, "a"))
			for done := false; !done; {
				event, err := ps.Receive(ctx)
				require.NoError(t, err)
				done = fmt.Sprint(event) == "sunsubscribe: a"
			}
			require.EqualValues(t, 1-i, c.Client.SPublish(ctx, "a", "x").Val())
		}
	})
}

func TestCloseUnsubscribesAtOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		require.NoError(t, c.Client.SSubscribe(c.Context(), "a").Close())
		time.Sleep(time.Millisecond)
		require.Zero(t, c.Client.SPublish(c.Context(), "a", "x").Val())
	})
}
