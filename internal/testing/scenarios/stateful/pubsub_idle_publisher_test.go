//go:build integration

package stateful_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestFirstMessageAfterAPauseAvoidsARemovedNode(t *testing.T) {
	for name, pipeline := range map[string]func(*slotmesh.Client) redis.Pipeliner{
		"pipeline": (*slotmesh.Client).Pipeline, "transaction": (*slotmesh.Client).TxPipeline,
	} {
		t.Run(name, func(t *testing.T) {
			electing.Embedded(t, func(c *harness.Cluster) {
				ctx, channel := c.Context(), harness.KeyOn(0, "chat")
				require.NoError(t, c.Client.Publish(ctx, channel, "before").Err())
				time.Sleep(time.Second)
				removeMaster(c, c.Masters()[0])
				time.Sleep(2 * time.Second)
				in := listen(c, c.Connect(func(o *slotmesh.Options) { o.Addrs = c.Addrs()[1:3] }).Subscribe(ctx, channel))
				p := pipeline(c.Client)
				p.Publish(ctx, channel, "first")
				_, err := p.Exec(ctx)
				require.NoError(t, err)
				time.Sleep(time.Millisecond)
				require.Equal(t, 1, in.count("first"))
			})
		})
	}
}

func TestIdlePublisherDoesNotWaitForAnotherMaster(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		publish := func() error { return c.Client.Publish(c.Context(), harness.KeyOn(0, "chat"), "x").Err() }
		require.NoError(t, publish())
		time.Sleep(5 * time.Second)
		defer c.PauseNodes(c.Masters()[1:]...)()
		start := time.Now()
		require.NoError(t, publish())
		require.Zero(t, time.Since(start))
	})
}

func TestMessagesAreSentInTimeIfTheCheckHangs(t *testing.T) {
	for deadline, wait := range map[time.Duration]time.Duration{100 * time.Millisecond: 50 * time.Millisecond, time.Minute: 500 * time.Millisecond} {
		harness.Embedded(t, func(c *harness.Cluster) {
			c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "cluster info"}, Kind: clustertest.Pass, Delay: time.Minute})
			time.Sleep(5 * time.Second)
			ctx, p, start := c.Within(deadline), c.Client.Pipeline(), time.Now()
			for n := range 100 {
				p.Publish(ctx, "chat", n)
			}
			_, err := p.Exec(ctx)
			require.NoError(t, err)
			require.Equal(t, wait, time.Since(start))
		})
	}
}
