//go:build integration

package stateful_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestMessagesOfOnePublisherKeepTheirOrder(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, sent := c.Context(), 0
		messages := c.Client.Subscribe(ctx, "chat").Channel()
		publish := func(to redis.Cmdable) {
			for range 5 {
				to.Publish(ctx, "chat", sent)
				sent++
			}
		}
		for range 20 {
			publish(c.Client)
			for _, p := range []redis.Pipeliner{c.Client.Pipeline(), c.Client.TxPipeline()} {
				publish(p)
				_, err := p.Exec(ctx)
				require.NoError(t, err)
			}
		}
		for n := range sent {
			require.Equal(t, strconv.Itoa(n), (<-messages).Payload)
		}
	})
}

func TestChannelOfPublishIsNoKey(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, master, channel := c.Context(), c.Masters()[0], harness.KeyOn(0, "chat")
		there := c.CountRequests(clustertest.Selector{Addr: master, Command: "publish"})
		for range 3 {
			require.NoError(t, c.Client.Publish(ctx, channel, "x").Err())
		}
		require.Equal(t, 3, there.Hits())

		_, err := c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Publish(ctx, channel, "x")
			p.Set(ctx, harness.KeyOn(1, "k"), 1, 0)
			return nil
		})
		require.NoError(t, err, "a transaction may have keys in another slot")

		require.NoError(t, c.Kill(master))
		time.Sleep(time.Millisecond)
		require.NoError(t, c.Client.Publish(c.Within(time.Second), channel, "x").Err(), "another master publishes")
	})
}

func TestPublisherLeavesARemovedNode(t *testing.T) {
	for _, pause := range []time.Duration{100 * time.Millisecond, 20 * time.Second} {
		t.Run(fmt.Sprint("every ", pause), func(t *testing.T) {
			electing.Embedded(t, func(c *harness.Cluster) {
				ctx, channel := c.Context(), harness.KeyOn(0, "chat")
				publishFor := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(pause) {
						require.NoError(t, c.Client.Publish(ctx, channel, "may be lost").Err())
					}
				}
				publishFor(3 * time.Second)
				removeMaster(c, c.Masters()[0])
				publishFor(2 * time.Second)
				in := listen(c, c.Connect(func(o *slotmesh.Options) { o.Addrs = c.Addrs()[1:3] }).Subscribe(ctx, channel))
				require.NoError(t, c.Client.Publish(ctx, channel, "after").Err())
				time.Sleep(time.Millisecond)
				require.Equal(t, 1, in.count("after"))
			})
		})
	}
}

func TestSteadyPublisherNeverWaitsForACheck(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, command := range []string{"cluster slots", "cluster info"} {
			c.Faults.Fault(clustertest.Fault{
				Match: clustertest.Selector{Command: command}, Count: -1, Kind: clustertest.Pass, Delay: 100 * time.Millisecond,
			})
		}
		for range 50 {
			start := time.Now()
			require.NoError(t, c.Client.Publish(c.Context(), "a", "x").Err())
			require.Zero(t, time.Since(start))
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func TestPubSubChecksAQuietClusterOnlyWhileItIsUsedAndLoadsOneSlotMap(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		loads := c.CountRequests(clustertest.Selector{Command: "cluster slots"})
		checks := c.CountRequests(clustertest.Selector{Command: "cluster info"})
		client := c.Connect(func(o *slotmesh.Options) { o.RefreshInterval = -1 })
		atStart := loads.Hits()
		for range 100 {
			require.NoError(t, client.Publish(ctx, "a", "x").Err())
			time.Sleep(100 * time.Millisecond)
		}
		ps := client.Subscribe(ctx, "a")
		time.Sleep(10 * time.Second)
		require.NoError(t, ps.Close())
		time.Sleep(20 * time.Second)
		require.Equal(t, 1, loads.Hits()-atStart)
		require.InDelta(t, 20, checks.Hits(), 2)
	})
}
