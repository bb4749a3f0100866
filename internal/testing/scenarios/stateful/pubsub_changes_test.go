//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// subscriberNodes returns the masters that have subscribed clients.
func subscriberNodes(c *harness.Cluster) (nodes []string) {
	for _, addr := range c.Masters() {
		if strings.Contains(c.MustDo(addr, "client", "list", "type", "pubsub").(string), "addr=") {
			nodes = append(nodes, addr)
		}
	}
	return nodes
}

func TestSlotMovesUnderSteadyMessages(t *testing.T) {
	eachReader(t, slotMovesUnderSteadyMessages)
}

func slotMovesUnderSteadyMessages(t *testing.T, r reader) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		slot := c.NewSlot()
		owner, second, third := c.OwnerAndOthers(slot)
		var channels []string
		for i := range 3 {
			channels = append(channels, harness.KeyIn(slot, fmt.Sprint(i)))
		}
		j := r.keepJournal(c, shardChannel(channels...))
		var p publisher
		p.publish(ctx, c, time.Millisecond, c.Client.SPublish, channels...)
		requireLive(c, j, &p, channels...)
		for _, to := range []string{second, third, owner} {
			require.NoError(t, c.Migrate(ctx, slot, to))
			requireLive(c, j, &p, channels...)
		}
		j.requireComplete(c, &p)
		for _, channel := range channels {
			require.GreaterOrEqual(t, j.of(channel).confirmations, 4, "each move was told")
		}
	})
}

// publishAt returns a function that publishes every message through the node at addr. Messages published through
// different nodes could arrive out of order.
func publishAt(c *harness.Cluster, addr string) send {
	return func(ctx context.Context, channel string, message any) *redis.IntCmd {
		_, err := c.Do(ctx, addr, "publish", channel, message)
		return redis.NewIntResult(0, err)
	}
}

// ownChannel returns a classic channel that no other test uses, because the cluster bus can still have their messages.
// Its slot is at the last master.
func ownChannel(c *harness.Cluster) string { return harness.KeyOn(2, c.T.Name()) }

func TestKilledConnectionsComeBack(t *testing.T) {
	eachReader(t, killedConnectionsComeBack)
}

func killedConnectionsComeBack(t *testing.T, r reader) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		classic := ownChannel(c)
		shard := []string{harness.KeyOn(0, "a"), harness.KeyOn(0, "b{x}"), harness.KeyOn(1, "c"), harness.KeyOn(2, "d")}
		j := r.keepJournal(c, topics{shard: shard, classic: []string{classic}})
		var p publisher
		p.publish(ctx, c, time.Millisecond, c.Client.SPublish, shard...)
		p.publish(ctx, c, time.Millisecond, publishAt(c, c.Masters()[0]), classic)
		all := append([]string{classic}, shard...)
		for range 3 {
			requireLive(c, j, &p, all...)
			for _, addr := range c.Masters() {
				require.Positive(t, c.MustDo(addr, "client", "kill", "type", "pubsub"))
			}
		}
		requireLive(c, j, &p, all...)
		j.requireComplete(c, &p)
		require.Positive(t, c.Client.Stats().PubSub.Resubscribed)
	})
}

func TestChannelLeavesAHungNode(t *testing.T) {
	eachReader(t, channelLeavesAHungNode)
}

func channelLeavesAHungNode(t *testing.T, r reader) {
	harness.Run(t, func(c *harness.Cluster) {
		classic := ownChannel(c)
		j := r.keepJournal(c, classicChannel(classic))
		c.Eventually("subscribed", func() bool { return j.of(classic).confirmations == 1 })
		nodes := subscriberNodes(c)
		require.Len(t, nodes, 1)
		defer c.PauseNodes(nodes...)()
		start := time.Now()
		c.Eventually("subscribed at another node", func() bool { return j.of(classic).confirmations == 2 })
		t.Log("after", time.Since(start))
		for _, addr := range c.Masters() {
			if addr != nodes[0] {
				c.MustDo(addr, "publish", classic, 1)
				break
			}
		}
		c.Eventually("message", func() bool { return j.of(classic).last == 1 })
	})
}

// In a manual failover, the old master keeps running, but it ends all
// subscriptions to shard channels. The client must subscribe again at the new
// master.
//
// As a replica, the old master still accepts SPUBLISH, and passes the message on through the cluster bus. The next message,
// which the client sends to the new master, can overtake it.
func TestFailoverUnderSteadyMessages(t *testing.T) {
	eachReader(t, failoverUnderSteadyMessages)
}

func failoverUnderSteadyMessages(t *testing.T, r reader) {
	withReplicas.Real(t, func(c *harness.Cluster) {
		c.Discard()
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		channels := []string{harness.KeyOn(0, "a"), harness.KeyOn(0, "b"), harness.KeyOn(1, "c")}
		j := r.keepJournal(c, topics{shard: channels, classic: []string{"classic"}})
		p := publisher{masterOf: func(channel string) string { return c.Client.SlotMap().Master(hashtag.Slot(channel)) }}
		p.publish(ctx, c, time.Millisecond, c.Client.SPublish, channels...)
		p.publish(ctx, c, time.Millisecond, publishAt(c, c.Masters()[1]), "classic")
		all := append([]string{"classic"}, channels...)
		requireLive(c, j, &p, all...)

		old := c.Masters()[0]
		require.NoError(t, c.Promote(ctx, firstReplica(c)))
		requireLive(c, j, &p, all...)
		c.Eventually("the subscription is at the new master", func() bool {
			return strings.Contains(c.MustDo(firstReplica(c), "client", "list", "type", "pubsub").(string), "addr=")
		})
		require.NoError(t, c.Kill(old))
		requireLive(c, j, &p, all...)
		j.requireComplete(c, &p)
	})
}

// firstReplica returns the replica of the first master.
func firstReplica(c *harness.Cluster) string { return c.Addrs()[3] }
